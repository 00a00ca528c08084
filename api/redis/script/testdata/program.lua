-- The frame of each generated program. The reply has all that the program has passed to out, and the last values of its variables.
local lines, closures, ticks, calls = {}, {}, 0, 0
local function show(x)
	if x ~= x then return 'nan' end
	if type(x) == 'number' then return string.format('%.17g', x) end
	if type(x) == 'table' or type(x) == 'function' then return type(x) end
	return tostring(x)
end
local function out(...)
	for i = 1, select('#', ...) do lines[#lines + 1] = show((select(i, ...))) end
	lines[#lines + 1] = ';'
	return ...
end
local function id(...) return ... end
local function real(x) return x == x and x or 1 end
local function tick() ticks = ticks + 1 return ticks % 3 ~= 0 and ticks < 40 end
local function spent() calls = calls + 1 return calls > 30 end
local function upto(last, i) if i < last then return i + 1, i * 2, 'x' end end
local class = {}
local function new(v) return setmetatable({v = v}, class) end
class.__index = class
function class:add(d) self.v = real(self.v + d) return self end
function class:get(...) return self.v, ... end
for _, event in ipairs{'add', 'sub', 'mul', 'div', 'mod', 'pow', 'unm', 'len', 'concat', 'call'} do
	class['__' .. event] = function(...) out(event, ...) return #event, 2 end
end
function class.__eq(x, y) return x.v == y.v and 1 end
function class.__lt(x, y) return x.v < y.v end
function class.__tostring(x) return 'new ' .. x.v end
local a, b, z, n, m, s, l, t, o, f = 'A', false, nil, 1, 2, 'text', {10, 20}, {x = 3}, new(5), id;
$program
out(a, b, z, n, m, s, rawget(t, 'x'), rawget(t, 'y'), rawget(t, 1), o.v, unpack(l))
for i = 1, #closures do out(pcall(closures[i], i)) end
return {table.concat(lines, ' '), $reply}
