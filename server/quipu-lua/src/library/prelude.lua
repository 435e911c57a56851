local gsub, fail, length_to_sort, choose_json = ...
local type, next = type, next
local loadstring, concat = loadstring, table.concat

function string.gsub(text, pattern, replacement, most)
  if type(replacement) == 'table' then
    return gsub(text, pattern, function(key) return replacement[key] end, most)
  end
  return gsub(text, pattern, replacement, most)
end

local function less(a, b) return a < b end

-- The quicksort of Lua 5.1: it decides the order of equal elements.
local function sort(t, low, high, is_less)
  while low < high do
    if is_less(t[high], t[low]) then t[low], t[high] = t[high], t[low] end
    if high - low == 1 then return end
    local i = (low + high - (low + high) % 2) / 2
    if is_less(t[i], t[low]) then
      t[i], t[low] = t[low], t[i]
    elseif is_less(t[high], t[i]) then
      t[i], t[high] = t[high], t[i]
    end
    if high - low == 2 then return end
    local pivot = t[i]
    t[i], t[high - 1] = t[high - 1], t[i]
    i = low
    local j = high - 1
    while true do
      i = i + 1
      while is_less(t[i], pivot) do
        if i > high then fail('invalid order function for sorting') end
        i = i + 1
      end
      j = j - 1
      while is_less(pivot, t[j]) do
        if j < low then fail('invalid order function for sorting') end
        j = j - 1
      end
      if j < i then break end
      t[i], t[j] = t[j], t[i]
    end
    t[high - 1], t[i] = t[i], t[high - 1]
    if i - low < high - i then
      sort(t, low, i - 1, is_less)
      low = i + 1
    else
      sort(t, i + 1, high, is_less)
      high = i - 1
    end
  end
end

function table.sort(t, is_less)
  sort(t, 1, length_to_sort(t, is_less), is_less or less)
end

function table.foreach(t, visit)
  for key, value in next, t do
    local result = visit(key, value)
    if result ~= nil then return result end
  end
end

function table.foreachi(t, visit)
  for i = 1, #t do
    local result = visit(i, t[i])
    if result ~= nil then return result end
  end
end

function load(read, name)
  local parts = {}
  while true do
    local part = read()
    if not part or part == '' then break end
    if type(part) ~= 'string' then return nil, 'reader function must return a string' end
    parts[#parts + 1] = part
  end
  return loadstring(concat(parts), name or '=(load)')
end

-- Returns a copy of the library with settings of its own.
function cjson.new()
  local instance, copy = {}, {}
  for name, value in next, cjson do
    copy[name] = value
    if type(value) == 'function' and name ~= 'new' then
      copy[name] = function(...)
        choose_json(instance)
        return value(...)
      end
    end
  end
  return copy
end
