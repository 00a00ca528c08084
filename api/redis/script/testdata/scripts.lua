-- One script a line. TestAgainstRedis compares their replies with those of redis-server. KEYS is {"k"}, ARGV {"010", "1.5", "a\255"}.
return {KEYS[1], ARGV[1], #ARGV, ARGV[4] == nil}
return {1, 2.9, -2.9, true, false, "x", {1, {2}}, nil, 3}
return {ok = "FINE"}
return {err = "BUSY not now"}
return redis.status_reply("PONG")
return {redis.error_reply("nope").err, redis.error_reply("-MY own error").err, redis.sha1hex(""), redis.sha1hex(12)}
return redis.replicate_commands()
local a, b = 1, 2; a, b = b, a; return {a, b}
local a, b, c = 1, 2, 3; a, b, c = c, a; return {a, b, c == nil}
local t, i = {1, 2}, 1; t[1], t[2] = t[2], t[1]; i, t[i] = 2, 9; return {i, t}
local function two() return 1, 2 end; local a, b, c; a, b, c = 0, two(); local t = {}; t.x = two(); return {a, b, c, t.x}
local a = 1; a = 2, 3; local b; b, b = 1, 2; return {a, b}
local function two() return 1, 2 end; return {{two(), two()}, {(two())}, #{1, 2, x = two()}, "" .. two()}
local function f(...) return {select("#", ...), ...} end; return {f(), f(1, 2), f(unpack({1, 2, 3}, 2))}
local t = {1, 2, 3, 4, 5, 6, 7, 8, 9, a = 1, 10, [12] = 12, 11, 12, 13, 14, 15, 16, unpack({17, 18})}; return t
return {#{1, nil, 3}, #{nil}, #{n = 1}, #{[1] = 1, [2] = 2}, #{[2] = 2, [1] = 1}}
local t = {}; t[5000000] = "far"; t[0] = "zero"; t[-1.5] = "low"; t[2^40] = "high"; return {t[5000000], t[0], t[-1.5], t[2^40], #t}
local t = {}; for i = 9, 1, -1 do t[i] = i end; return {#t, t}
local t, sum = {1, 2, a = 3, [100] = 4, [200] = 5, [true] = 6}, 0; for k, v in pairs(t) do sum = sum + v; t[k] = nil end; return {sum, next(t) == nil}
local n = 0; for k in pairs({[7] = 1}) do n = n + k end; for i, v in ipairs({5, 6, nil, 8}) do n = n + i * v end; return n
local t = {}; t[nil] = 1
local t = {}; t[0/0] = 1
local t; return t[1]
local t; t.x = 1
return {010, 0x10, 1e2, .5 * 4, 3 % -2, -3 % 2, 2^10}
return {ARGV[1] + 1, ARGV[2] * 2, -ARGV[1], "0x10" + 0, " 5 " + 0, "7" % "4", "2" ^ 3, "9" / 3, 1 - "1e1"}
return "1_0" + 1
return "a" + 1
return {tonumber("010"), tonumber("1e3"), tonumber("0x1F"), tonumber("z", 36), tonumber("ff", 16), tonumber("") == nil, tonumber("1 2") == nil}
return {tostring(1e15), tostring(1e100), tostring(0.1 + 0.2), tostring(1/3), tostring(2^53), tostring(1/0), tostring(-1/0), tostring(1e-5), tostring(100)}
return {1700000000.123456 .. "", 12345678901234 .. "", 1 .. 2 .. 3, tostring(nil), tostring(true)}
return {2^63, -2^63, 2^62, 1e300}
return "a" .. nil
return "a" .. {}
local t = setmetatable({}, {__concat = function(a, b) return type(a) .. type(b) end}); return {"a" .. t, t .. "a" .. "b", "a" .. "b" .. t}
local n = 0; for i = ARGV[1], "12" do n = n + i end; for i = 3, 1, -1 do n = n + i end; return n
for i = 1, {} do end
local t = setmetatable({}, {__index = function(_, k) return k end, __newindex = function(t, k, v) rawset(t, k, v + 1) end}); t[1] = 1; t.a = 2; t.a = 7; return {t[1], t.a, t[9], t.z}
local base = {[5] = "five"}; local t = setmetatable({}, {__index = base, __newindex = base}); t[9] = "nine"; return {t[5], base[9], rawget(t, 9) == nil}
local t = setmetatable({}, {__add = function() return 5 end, __tostring = function() return "it" end, __metatable = 1}); return {"1" + t, tostring(t), getmetatable(t), (pcall(setmetatable, t, {}))}
local t = {n = 1, inner = {}}; function t:add(d) self.n = self.n + d; return self end; function t.inner.get() return t.n end; t:add(2):add(3); return t.inner.get()
local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end; return fib(15)
local fs = {}; for i = 1, 3 do fs[i] = function() i = i + 1; return i end end; return {fs[1](), fs[1](), fs[3]()}
local n = 0; local function add() n = n + 1 end; pcall(error, "x"); add(); pcall(function() add(); error("y") end); add(); return n
local get; pcall(function() local v = "kept"; get = function() return v end; error("x") end); pcall(function() local a, b = 1, 2 end); return get()
local i = 0; repeat local done = i > 2; i = i + 1 until done; while true do i = i + 1; if i > 6 then break end end; return i
return {select(2, pcall(error, "plain", 0)), select(2, pcall(error, {code = 7})).code, select(2, pcall(function() error("here") end))}
return {xpcall(function() return 1, 2 end, error)}
return {xpcall(function() error({n = 4}) end, function(e) return e.n end)}
error("boom")
error({err = "MINE it broke"})
assert(false, "100%s")
return {assert(1, 2), select(-1, 1, 2), rawequal("a", "a"), type(redis), _VERSION}
x = 1
return undefined
function global() end
redis.call = nil
rawset(_G, "x", 1)
setmetatable(string, {})
table.insert(math, 1)
return {("Ab\255"):upper(), ARGV[3]:lower(), ARGV[3]:reverse(), ARGV[3]:len(), ("ab"):rep(2), ("ab"):rep(-1), string.len(1.5), string.char(65, 0)}
local s = "hello"; return {s:sub(2), s:sub(-3, -2), s:sub(0), s:sub(4, 2), s:sub(2, 99), s:sub(-99, 1), s:sub("2", "3"), {s:byte()}, {s:byte(-2, -1)}, {s:byte(9)}}
local s = "a.b.c"; return {{s:find(".", 1, true)}, {s:find(".", 3, true)}, {s:find("c")}, {s:find("x")}, {s:find("", 9)}, {s:find("b", -3)}}
return {string.format("%d|%5d|%-5d|%05d|%+d|%x|%X|%o|%c|%i|%%", 3.9, 4, 5, 6, 7, 255, 255, 8, 65, "12")}
return {string.format("%f|%.2f|%8.3f|%e|%g|%g|%.17g|%.0f", 1.5, 2.345, 3, 1234.5, 0.1, 1e20, 0.1, 1700000000000)}
return {string.format("%s|%5s|%-5s|%.2s|%s|%q", "a", "\255", "c", "long", 1.5, 'a"b\n\0')}
return string.format("%y", 1)
return string.format("%d", "x")
local t = {1, 2}; table.insert(t, 3); table.insert(t, 1, 0); return {table.remove(t), table.remove(t, 1), t, table.remove({}) == nil, table.getn(t), table.maxn({[9] = 1})}
local t = {3, 1, 2}; table.sort(t); local s = {"b", "c", "a"}; table.sort(s, function(a, b) return a > b end); return {t, s}
return {table.concat({1, "a", 2.5}, ", "), table.concat({}), table.concat({1, 2, 3}, "", 2, 3)}
return table.concat({1, {}})
return unpack({}, 1, 100000)
return {math.floor("3.7"), math.ceil(3.2), math.max(1, ARGV[1]), math.min(4, 2), math.abs(-3), math.fmod(-7, 3), math.mod(-7, 3), math.pow(2, 5), tostring(math.huge), math.random(5, 5)}
return {redis.call("ECHO", 0.1), redis.call("ECHO", 1e15), redis.call("ECHO", 3), redis.call("ECHO", ARGV[3]), redis.call("PING").ok, redis.call("GET", "k") == false}
return redis.call("PING")
return redis.call("NOSUCH")
return {redis.pcall("NOSUCH").err:sub(1, 3), select(2, pcall(redis.call, "NOSUCH")):sub(1, 3), redis.pcall().err, redis.pcall("ECHO", {}).err}
return redis.pcall("NOSUCH")
return +
goto done; ::done::
return {type(rawget(_G, "unpack")), {set = 1}, redis.error_reply("\na b\n").err, redis.error_reply("\na").err, 8 ^ (1 / 3), math.log10(1000)}
local z = 0; return {tostring(1 / (z * -1)), #setmetatable({1}, {__len = error}), ({"a", [1] = "b"})[1]}
local t, now = {}, 1790000000 table.insert(t, now, "a") t[now + 1] = "b" return {t[now], table.concat(t, ",", now, now + 1), unpack(t, now, now + 1)}
return {rawget(_G, "KEYS") == KEYS, rawget(_G, "ARGV") == ARGV, rawget(_G, "server") == nil}
return '\256'
return '\255\0256' .. [[\256]] -- '\256'
