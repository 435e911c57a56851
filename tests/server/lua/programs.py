"""Random Lua 5.1 programs in families. Each returns one string that shows its results exactly.

The programs avoid the differences that server/quipu-store/src/script/mod.rs lists.
"""

import json
import math
import random
from collections.abc import Callable
from fractions import Fraction

Maker = Callable[[], str]

# `all` writes values. The keys of tables are sorted, so only programs that ask for their order depend on it.
PRELUDE = """
local function show(v)
  if type(v) == 'number' then return v ~= v and 'nan' or string.format('%.17g', v) end
  if type(v) == 'string' then return '"' .. v .. '"' end
  if type(v) ~= 'table' then return (v == nil or type(v) == 'boolean') and tostring(v) or type(v) end
  local parts = {}
  for key, value in pairs(v) do parts[#parts + 1] = show(key) .. '=' .. show(value) end
  table.sort(parts)
  return '{' .. table.concat(parts, ',') .. '}'
end
local function all(...)
  local parts = {}
  for i = 1, select('#', ...) do parts[i] = show((select(i, ...))) end
  return table.concat(parts, ' ')
end
local function order(t)
  local keys = {}
  for key in pairs(t) do keys[#keys + 1] = key end
  return table.concat(keys, ',')
end
"""

# The variables and functions of the family `statements`. `f` assigns variables that its callers use.
SCOPE = """
local a, b, c, s, t, o, fs, M = 1, 2, 3, '', {4, 5}, {x = 6, y = 7}, {}, {}
local function f(x) a = a + 1 if a % 5 == 0 then t = {b, c} end return x * 2 end
local function two(x) return x, x + 1 end
local function sum(...) local r = 0 for _, x in ipairs{...} do r = r + x end return r end
local function V(v) return setmetatable({v = v}, M) end
function o:m(x) return self.x + x end
function M.__add(p, q) return V(p.v + q.v) end
"""

rng = random.Random()
between = rng.randint


def one(*choices: object) -> str:
    return str(rng.choice(choices))


def any_of(*makers: Maker) -> str:
    return rng.choice(makers)()


def several(least: int, most: int, make: Maker, separator: str = " ") -> str:
    return separator.join(make() for _ in range(between(least, most)))


def digit() -> str:
    return str(between(0, 9))


def quoted(text: str) -> str:
    letters = (c if " " <= c <= "~" and c not in '"\\' else f"\\{ord(c):03}" for c in text)
    return f'"{"".join(letters)}"'


def text() -> str:
    words = ["user", "42", "(x)", "\xc3\xa9", "{k}", *": aB-.=,7_\n%"]
    return several(0, 8, lambda: one(*words), "")


def number() -> float:
    time = 1_700_000_000_000 + between(0, 10**9)
    price = round(rng.uniform(-100, 100), 2)
    return rng.choice([between(-9, 9), between(0, 1000), price, rng.random(), time, between(1, 999) / 8])


class Statements:
    """Nested statements and expressions over the variables that are in scope."""

    def __init__(self) -> None:
        self.names = ["a", "b", "c"]

    def value(self, depth: int = 3) -> str:
        if depth == 0 or between(0, 5) == 0:
            return one(*self.names, *self.names, f"({between(-3, 9)})", "0.5", "#t", "#s", "o.x", "o.y")

        def x() -> str:
            return self.value(depth - 1)

        return any_of(
            lambda: f"({x()} {one(*'+-*')} {x()} {one(*'+-*')} {x()})",
            lambda: f"({x()} {one(*'+-')} {x()})",
            lambda: f"({x()} {one(*'%/')} {between(2, 9)})",
            lambda: f"({self.condition(depth - 1)} and {x()} or {x()})",
            lambda: f"f({x()})",
            lambda: f"(({self.variable()}) + f({x()}))",
            lambda: f"math.{one('min', 'max')}({x()}, {x()})",
            lambda: f"math.{one('floor', 'ceil', 'abs')}({x()})",
            lambda: f"(t[{one(1, 2, 5, 'f(1)')}] or {x()})",
            lambda: f"sum({x()}, two({x()}))",
            lambda: f"o:m({x()})",
            lambda: f"(- {x()})",
            lambda: f"(V({x()}) + V({x()})).v",
            lambda: f"(select(2, two({x()})))",
        )

    def variable(self) -> str:
        return one(*self.names, "o.x", "o.y")

    def condition(self, depth: int = 2) -> str:
        if depth and between(0, 2) == 0:
            left, right = self.condition(depth - 1), self.condition(depth - 1)
            return f"{one('', 'not ')}({left} {one('and', 'or')} {right})"
        return f"{self.value(depth)} {one('<', '<=', '==', '~=', '>', '>=')} {self.value(depth)}"

    def block(self, depth: int, *variables: str) -> str:
        outer = self.names
        self.names = [*outer, *variables]
        block = several(1, 4, lambda: self.nested(depth - 1) if depth and between(0, 1) else self.flat(), "; ")
        self.names = outer
        return block

    def local(self) -> str:
        name, value = f"v{between(1, 3)}", self.value()
        self.names.append(name)
        return f"local {name} = {value}"

    def flat(self) -> str:
        value, variable = self.value, self.variable
        targets = ", ".join(rng.sample(["a", "b", "c", "o.x", "t[1]", "o[a]"], 2))
        return any_of(
            self.local,
            lambda: f"{variable()} = {value()} % 1009",
            lambda: f"{targets} = {variable()}, {variable()}",
            lambda: f"{targets} = two(f({value(1)}) % 97)",
            lambda: f"o[a] = {value(2)}",
            lambda: f"t[#t + 1] = {value()}",
            lambda: f"table.insert(t, 1, ({value()}))",
            lambda: "table.remove(t)",
            lambda: f"s = (s .. {value(1)} + 100 .. ':'):sub(-30)",
            lambda: f"fs[#fs + 1] = function() {variable()} = {value(1)} % 53 return {value(1)} end",
        )

    def nested(self, depth: int) -> str:
        value, test = self.value, self.condition

        def body(*variables: str) -> str:
            return self.block(depth, *variables)

        bounds = one("1, 3", "4, 1, -2", "0, 1, 0.5", "2, 1")
        return any_of(
            lambda: f"if {test()} then {body()} elseif {test()} then {body()} else {body()} end",
            lambda: f"for i = {bounds} do {body('i')} if {test(1)} then break end end",
            lambda: f"for k, w in ipairs({{{value(1)}, two({value(1)})}}) do {body('k', 'w')} end",
            lambda: f"do local r = 0 repeat r = r + 1 local z = r; {body()} until z >= 2 end",
            lambda: f"do local r = 0 while r < 3 and ({test(1)}) do r = r + 1; {body()} end end",
            lambda: (
                f"do local ok, e = pcall(function() {body()} if {test(1)} then error({{{value(1)}}}) end end)"
                " if not ok then a = e[1] % 7 end end"
            ),
            lambda: f"for y in coroutine.wrap(function() {body()}; coroutine.yield({value(1)}) end) do {body('y')} end",
        )


def statements() -> str:
    # Lua's compiler takes the constants 0 and -0 for the same one, so the sign of a zero is left out.
    blocks = "; ".join(Statements().block(2) for _ in range(2))
    results = "(all(a, b, c, s, t, o, fs):gsub('%-0%f[^%d.]', '0'))"
    return f"{SCOPE}{blocks} for i = 1, #fs do fs[i] = fs[i]() end return {results}"


def pattern() -> str:
    def item() -> str:
        classes = "%a %d %s %w %p %S %u %x . [^:] [%w_] [a-z] [^%s,] [%d.-] : %. %- a %%"
        return one(*classes.split()) + one("", "", "+", "+", "*", "-", "?")

    def part() -> str:
        special = one("()", "%b()", "%f[%w]", "%b{}")
        return one(item(), item(), item(), f"({item()})", f"({item()}{item()})", special)

    return one("", "", "^") + several(1, 3, part, "") + one("", "", "", "$")


def patterns() -> str:
    arguments = f"{quoted(text())}, {quoted(pattern())}"
    functions = ["string.upper", "{a = 1, user = false, B = 'b'}", "function(x, y) return y end"]
    replacement = one("''", "'<%0>'", "'%1%1'", "'%%'", *functions)
    return one(
        f"return all(string.find({arguments}, {between(-4, 6)}))",
        f"return all(string.match({arguments}))",
        f"local o = {{}} for x, y in string.gmatch({arguments}) do o[#o + 1] = all(x, y) end return all(o)",
        f"return all(string.gsub({arguments}, {replacement}{one('', '', ', 1', ', 2')}))",
    )


def strings() -> str:
    return (
        f"local s = {quoted(text())} return all(s:sub({between(-9, 9)}, {between(-9, 9)}), s:upper(),"
        f" s:reverse(), s:rep({between(-1, 3)}), s < {quoted(text())}, tonumber(s),"
        f" s:find({quoted(text()[:2])}, {between(-3, 9)}, true), s:byte({between(-3, 3)}, {between(-3, 5)}))"
    )


def formats() -> str:
    letter = one(*"ddsffgGeExXoqc")
    flags = one("", "", "", "-", "0", "+", "#", " ", "#0", "+0", "-#")
    sizes = one("", "", between(1, 20)) + one("", f".{between(0, 17)}")
    value = quoted(text()) if letter in "sq" and between(0, 3) else number()
    return f"return string.format('%{flags}{sizes}{letter}', {between(0, 3) * 40 if letter == 'c' else value})"


def arithmetic() -> str:
    x, y = number(), number() or 1
    return (
        f"local x, y = {x}, {y} return all(x % y, x / y, x * y .. '', tostring(x / y), math.fmod(x, y),"
        f" '{x}' + y, math.sqrt(math.abs(x)), math.floor(x * 100 + 0.5) / 100, math.modf(x))"
    )


def powers() -> str:
    function = one("exp", "log", "log10", "sin", "cos", "tan", "atan", "sinh", "cosh", "tanh", "rad", "deg")
    others = f"0.5 ^ x, x ^ {between(-5, 5)}, 10 ^ {between(-25, 25)}, math.atan2(x, 2), math.asin(x / 30)"
    return f"local x = {round(rng.uniform(0.01, 30), 3)} return all(math.{function}(x), {others})"


def conversions() -> str:
    digits = several(1, 20, lambda: one(*"0123456789abcdef"), "")
    return (
        f"return all(tonumber('{one('', '', '-')}{digits}', {one(16, 16, 36, 8)}), tonumber('0x{digits}'),"
        f" select(2, pcall(error, {number()}, {between(0, 1)})))"
    )


def lists() -> str:
    def change() -> str:
        return one(
            f"table.insert(t, {digit()})",
            f"table.insert(t, math.min(#t + 1, {between(1, 5)}), {digit()})",
            "table.remove(t)",
            f"table.remove(t, {between(1, 4)})",
            "t[#t] = nil",
            f"t[#t + 1] = {digit()}",
            "table.sort(t)",
            "table.sort(t, function(a, b) return a % 3 < b % 3 end)",
            "t = {unpack(t, 2)}",
        )

    return f"local t = {{{several(0, 9, digit, ', ')}}} {several(1, 12, change)} return all(#t, order(t), t)"


def filters() -> str:
    loop = f"for k, v in {one('pairs', 'ipairs')}(t) do if v % {between(2, 4)} == 0 then"
    removal = one("table.remove(t, k)", "t[k] = nil")
    return f"local t = {{{several(1, 8, digit, ', ')}}} {loop} {removal} end end return all(#t, t)"


def constructor(key: Maker) -> str:
    def field() -> str:
        return one(digit(), digit(), digit(), "nil", f"[{key()}] = {one(digit(), digit(), 'nil')}")

    last = one("", "", "", "unpack({1, nil, 3}, 1, 3)", "unpack({})")
    fields = several(0, int(one(0, 3, 8, 25, 70)), field, ", ")
    return f"{{{', '.join(part for part in (fields, last) if part)}}}"


def tables() -> str:
    """Tables whose keys are numbers: the length and the order of keys after each change."""
    most = int(one(6, 12, 40, 300))

    def key() -> str:
        return one(*[between(1, most)] * 8, between(-3, 0), between(1, 40) / 4, 1_700_000_000_000 + between(0, 9))

    def change() -> str:
        first, last = between(1, most), between(1, most)
        change = one(
            *[f"t[{key()}] = {digit()}"] * 4,
            *[f"t[{key()}] = nil"] * 2,
            f"t[#t + 1] = {digit()}",
            f"for i = {first}, {last}, {one(1, 1, 2, -1, -3)} do t[i] = {one('i', 'i', 'nil')} end",
            f"table.insert(t, {between(-1, most)}, {one(digit(), digit(), 'nil')})",
            f"table.remove(t, {one(first, 'nil')})",
            "t[next(t) or 1] = nil",
        )
        return f"{change} seen[#seen + 1] = #t .. ':' .. order(t)"

    return f"local seen, t = {{}}, {constructor(key)} {several(1, 30, change)} return all(seen, t)"


def holes() -> str:
    """Lists with holes and with fields, from each source of tables."""
    values = several(1, 12, lambda: one(digit(), digit(), "nil"), ", ")
    fields = several(0, 3, lambda: f"t.{one(*'wxyz')} = 1")
    source = one(
        f"{{{values}}}",
        f"{{{values}, n = 1}}",
        f"(function(...) return arg end)({values})",
        f"(function(...) return {{...}} end)({values})",
        f"cjson.decode('[{values.replace('nil', 'null')}]')",
        f"cmsgpack.unpack(cmsgpack.pack({{{values}}}))",
        f"redis.call('MGET', {values.replace('nil', '10')})",
        f"(redis.setresp(3) or redis.call('MGET', {values.replace('nil', '10')}))",
        f"(function(...) local t = {{}} for i = 1, select('#', ...) do t[i] = select(i, ...) end return t end)({values})",
    )
    clear = "for i, v in ipairs(t) do if v == cjson.null or not v then t[i] = nil end end"
    prepare = "for i = 0, 9 do redis.call('SET', i, i) end"
    return f"{prepare} local t = {source} local n = #t {clear} local m = #t {fields} return all(n, m, #t, t)"


def bits() -> str:
    x, y = between(-(2**31), 2**32), between(0, 2**32)
    shift = one("lshift", "rshift", "arshift", "rol", "ror")
    return (
        f"return all(bit.{one('band', 'bor', 'bxor')}({x}, {y}), bit.{shift}({x}, {between(0, 40)}),"
        f" bit.tohex({x}, {between(1, 8)}), bit.bnot({y}), bit.tobit({x} * {one(between(1, 1000), y, 0.5)}))"
    )


def hashes() -> str:
    step = f"h = bit.band(bit.bxor(h, s:byte(i)) * {one(31, 33, 65599, 16777619, 0x5BD1E995)}, 0xffffffff)"
    return f"local h, s = {one(5381, 2166136261)}, {quoted('k' + text())} for i = 1, #s do {step} end return h"


def document(depth: int = 3) -> object:
    kind = between(0, 6 if depth else 2)
    if kind < 3:
        return [number(), text(), rng.choice([True, False, None])][kind]
    if kind < 5:
        return [document(depth - 1) for _ in range(between(0, 4))]
    return {text(): document(depth - 1) for _ in range(between(0, 3))}


def codecs() -> str:
    times = several(1, 4, lambda: f"[{1_700_000_000_000 + between(0, 10**9)}] = {digit()}", ", ")
    return (
        f"local v = cjson.decode({quoted(json.dumps(document()))}) return all(v, #cjson.encode(v),"
        f" cjson.encode({{{times}}}), cjson.decode(cjson.encode(v)), #cmsgpack.pack(v),"
        " cmsgpack.unpack(cmsgpack.pack(v)))"
    )


def structs() -> str:
    letters = [one(*"bBhHiIlLfds", "i3", "I8", "c2") for _ in range(between(1, 4))]
    values = ", ".join(quoted("ab" + text()) if letter[0] in "sc" else str(number()) for letter in letters)
    layout = one("", "<", ">", "!4") + "".join(letters)
    return f"local s = struct.pack('{layout}', {values}) return all(s, struct.unpack('{layout}', s))"


def doubles() -> str:
    """Numbers as arguments of commands, and as scores. They have at most 15 digits."""
    digits = between(0, 10 ** between(1, 15) - 1)
    value = f"{one('', '-')}{digits}e{one(0, -2, between(-12, 12), between(-300, 290))}"
    # Redis gives needless digits to a number that is almost halfway between two doubles.
    if abs(Fraction(value) - Fraction(float(value))) / Fraction(math.ulp(float(value))) > 0.49:
        return doubles()
    return (
        f"local x = tonumber('{value}') redis.call('SET', 'n', x) redis.call('ZADD', 'z', x, 'm')"
        " return {redis.call('GET', 'n'), redis.call('ZSCORE', 'z', 'm'), {double = x}}"
    )


FAMILIES: list[Maker] = [
    *(statements, patterns, strings, formats, arithmetic, powers, conversions),
    *(lists, filters, tables, holes, bits, hashes, codecs, structs, doubles),
]


def program(family: Maker, seed: int) -> str:
    """Returns the program of a family for a seed. It needs the `PRELUDE`."""
    rng.seed(f"{family.__name__} {seed}")
    return family()
