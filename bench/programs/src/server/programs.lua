-- The Lua programs of `cargo xtask bench server`. A line that begins with three dashes names the next one.
-- None calls a command. Each returns an integer, which is the same on every server.

--- arithmetic
local sum = 0
for i = 1, 3000000 do sum = (sum + i * 3 - i / 2) % 1000003 end
return math.floor(sum)

--- branches
local longest = 0
for i = 1, 15000 do
  local n, steps = i, 0
  while n ~= 1 do
    if n % 2 == 0 then n = n / 2 else n = 3 * n + 1 end
    steps = steps + 1
  end
  if steps > longest then longest = steps end
end
return longest

--- recursion
local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end
return fib(29)

--- closures
local function counter(step)
  local n = 0
  return function() n = n + step return n end
end
local sum = 0
for i = 1, 150000 do
  local tick = counter(i % 7)
  for _ = 1, 4 do sum = sum + tick() end
end
return sum

--- varargs and tail calls
local function count(...) return select('#', ...) + select(2, ...) end
local function down(n, sum) if n == 0 then return sum end return down(n - 1, sum + n) end
local sum = 0
for i = 1, 100000 do sum = sum + count(unpack({i, 2, 3})) + down(5, 0) end
return sum

--- arrays
local count = 0
for _ = 1, 8 do
  local is_prime = {}
  for i = 1, 100000 do is_prime[i] = true end
  for i = 2, #is_prime do
    if is_prime[i] then
      count = count + 1
      for j = i + i, #is_prime, i do is_prime[j] = false end
    end
  end
end
return count

--- matrices
local n, a, b, c = 120, {}, {}, {}
for i = 1, n do
  a[i], b[i], c[i] = {}, {}, {}
  for j = 1, n do a[i][j], b[i][j] = i + j, i - j end
end
for i = 1, n do
  for j = 1, n do
    local sum = 0
    for k = 1, n do sum = sum + a[i][k] * b[k][j] end
    c[i][j] = sum
  end
end
return c[n][1]

--- string keys
local keys, counts, sum = {}, {}, 0
for i = 1, 5000 do keys[i] = 'key:' .. i end
for i = 1, 1000000 do
  local key = keys[i * 7 % 5000 + 1]
  counts[key] = (counts[key] or 0) + 1
end
for i = 1, 5000 do sum = sum + counts['key:' .. i] end
return sum

--- sparse keys
local sum = 0
for _ = 1, 20 do
  local t = {}
  for i = 1, 20000 do t[i * 7919 % 1000003] = i end
  for i = 1, 20000 do sum = sum + t[i * 7919 % 1000003] + (t[-i] or 0) end
end
return sum

--- small tables
local function tree(depth) return depth == 0 and {} or {tree(depth - 1), tree(depth - 1)} end
local function size(t) return t[1] and 1 + size(t[1]) + size(t[2]) or 1 end
local sum = 0
for _ = 1, 50 do sum = sum + size(tree(10)) end
for i = 1, 150000 do local p = {x = i, y = 2, name = 'p'} sum = sum + p.x + p.y end
return sum

--- fields and methods
local Shape = {}
Shape.__index = Shape
function Shape:move(dx, dy) self.x, self.y = self.x + dx, self.y + dy end
local Box = setmetatable({}, Shape)
Box.__index = Box
function Box:area() return self.width * self.height end
local box, sum = setmetatable({x = 0, y = 0, width = 3, height = 4}, Box), 0
for _ = 1, 500000 do box:move(1, 2) sum = sum + box:area() end
return sum + box.x + box.y

--- metamethods
local Money = {}
Money.__add = function(a, b) return setmetatable({cents = a.cents + b.cents}, Money) end
Money.__lt = function(a, b) return a.cents < b.cents end
local doubles = setmetatable({}, {__index = function(_, key) return 2 * key end})
local one, total, sum = setmetatable({cents = 1}, Money), setmetatable({cents = 0}, Money), 0
for i = 1, 200000 do
  total = total + one
  if one < total then sum = sum + doubles[i] end
end
return sum

--- ipairs and pairs
local list, map, sum = {}, {}, 0
for i = 1, 1000 do list[i], map['k' .. i] = i, i end
for _ = 1, 500 do
  for i, value in ipairs(list) do sum = sum + i + value end
  for _, value in pairs(map) do sum = sum + value end
end
return sum

--- math, bit and type
local sum = 0
for i = 1, 200000 do
  sum = sum + math.floor(i / 3) + math.max(i, 100) + math.floor(math.sqrt(i)) + bit.band(bit.bxor(i, 85), 255)
  if type(sum) ~= 'number' then return 0 end
end
return sum

--- pcall and coroutines
local function check(i) if i % 10 == 0 then error('bad') end return i end
local numbers = coroutine.wrap(function() for i = 1, 200000 do coroutine.yield(i) end end)
local sum = 0
for _ = 1, 200000 do
  local is_ok, value = pcall(check, numbers())
  if is_ok then sum = sum + value end
end
return sum

--- concatenation
local size = 0
for i = 1, 100000 do size = size + #('user:' .. i .. ':name') end
for _ = 1, 3000 do
  local text = ''
  for _ = 1, 100 do text = text .. 'ab' end
  size = size + #text
end
return size

--- string.format
local size = 0
for i = 1, 50000 do size = size + #string.format('%s:%d:%05d %x %.2f', 'job', i, i % 977, i, i / 7) end
return size

--- string.sub and byte
local text, sum = string.rep('The quick brown fox. ', 50), 0
for _ = 1, 200 do
  for i = 1, #text do
    if text:sub(i, i) == ' ' then sum = sum + #text:sub(i, i + 5):upper() end
    sum = sum + text:byte(i)
  end
end
return sum

--- string.find and match
local sum = 0
for _ = 1, 60000 do
  local line = 'bull:mail:1234 state=waiting priority=10'
  sum = sum + line:find('priority', 1, true) + line:find('%d+')
  local name, value = line:match('(%a+)=(%w+)')
  sum = sum + #name + #value + #line:match('^[^:]+:(.-):')
end
return sum

--- string.gmatch
local text, sum = string.rep('the quick brown fox jumps over the lazy dog ', 20), 0
for _ = 1, 1500 do
  for word in text:gmatch('%a+') do sum = sum + #word end
end
return sum

--- string.gsub
local text, sum = string.rep('the quick brown fox jumps over the lazy dog ', 20), 0
for _ = 1, 1500 do sum = sum + #text:gsub('o', '00') + #text:gsub('%s+', '_') end
return sum

--- string.gsub with a function
local text, sum = string.rep('the quick brown fox jumps over the lazy dog ', 20), 0
for _ = 1, 800 do sum = sum + #text:gsub('%w+', function(word) return #word end) + #text:gsub('%w+', string.upper) end
return sum

--- table.insert and concat
local size = 0
for _ = 1, 300 do
  local parts = {}
  for _ = 1, 1000 do table.insert(parts, 'item') end
  size = size + #table.concat(parts, ',')
  while #parts > 0 do table.remove(parts) end
end
return size

--- table.sort
local numbers, names, seed = {}, {}, 1
for i = 1, 50000 do seed = seed * 16807 % 2147483647 numbers[i] = seed end
for i = 1, 10000 do names[i] = 'n' .. numbers[i] end
table.sort(numbers)
table.sort(names)
return numbers[100] + #names[100]

--- table.sort with a function
local jobs, seed = {}, 1
for i = 1, 30000 do seed = seed * 16807 % 2147483647 jobs[i] = {id = i, score = seed} end
table.sort(jobs, function(a, b) return a.score > b.score end)
return jobs[100].id

--- tonumber and tostring
local sum = 0
for i = 1, 60000 do sum = sum + tonumber(tostring(i)) + tonumber(tostring(i / 4)) + tonumber('1700000000123') % 7 end
return sum

--- cjson
local job = {name = 'mail', id = 12345, to = {1, 2, 3}, options = {delay = 0.5, lifo = false}, text = 'Hello, "world"'}
local sum = 0
for _ = 1, 15000 do sum = sum + cjson.decode(cjson.encode(job)).id end
return sum

--- cmsgpack
local job = {name = 'mail', id = 12345, to = {1, 2, 3}, options = {delay = 0.5, lifo = false}, text = 'Hello, "world"'}
local sum = 0
for _ = 1, 20000 do sum = sum + cmsgpack.unpack(cmsgpack.pack(job)).id end
return sum
