-- The table `redis`, the handling of errors and the conversion of replies, as in Redis 7.
local raise, try, xpcall, loadstring, getmetatable = error, pcall, xpcall, loadstring, getmetatable
local type, select, unpack, next, rawget, tonumber, tostring = type, select, unpack, next, rawget, tonumber, tostring
local format, randomseed, command, setresp = string.format, math.randomseed, redis.pcall, redis.setresp
local VERSION, VERSION_NUMBER, DEPTH_MAX = ...

-- The protocol version that the script has selected.
local version = 2

-- Formats an argument with all its digits. Lua would write a time in microseconds as `1.7e+15`.
local function digits(number)
  if number % 1 == 0 and number > -2^62 and number < 2^62 then return format('%.0f', number + 0) end
  for count = 15, 16 do
    local text = format('%.' .. count .. 'g', number)
    if tonumber(text) == number then return text end
  end
  return format('%.17g', number)
end

-- Whether the table is a list of strings and numbers.
local function isFlat(list)
  for at = 1, #list do
    local kind = type(list[at])
    if kind ~= 'string' and kind ~= 'number' then return false end
  end
  return #list > 0
end

-- A null is `false` in RESP2, and `nil` in RESP3.
local function withNils(reply)
  if type(reply) ~= 'table' then return reply or nil end
  if reply.set or isFlat(reply) then return reply end
  local copy = {}
  for name, item in next, reply do copy[name] = withNils(item) end
  return copy
end

local function execute(...)
  local args, count = {...}, select('#', ...)
  for at = 1, count do
    local kind = type(args[at])
    if kind == 'number' then
      args[at] = digits(args[at])
    elseif kind ~= 'string' then
      return {err = 'ERR Lua redis lib command arguments must be strings or integers'}
    end
  end
  local reply = command(unpack(args, 1, count))
  if version == 3 then return withNils(reply) end
  return reply
end

redis.pcall = execute

function redis.call(...)
  local reply = execute(...)
  if type(reply) == 'table' and reply.err then raise(reply) end
  return reply
end

-- Errors of commands are tables, but `pcall` returns their text.
local function caught(isDone, ...)
  if isDone then return true, ... end
  local problem = ...
  if type(problem) == 'table' and type(problem.err) == 'string' then return false, problem.err end
  return false, problem
end

function pcall(...) return caught(try(...)) end

function redis.setresp(...)
  local wanted = select('#', ...) == 1 and math.floor(tonumber((...)) or 0)
  if wanted ~= 2 and wanted ~= 3 then raise({err = 'ERR RESP version must be 2 or 3.'}) end
  version = wanted
  setresp(wanted)
end

local function isOneString(...) return select('#', ...) == 1 and type((...)) == 'string' end

function redis.status_reply(...)
  if not isOneString(...) then return {err = 'ERR wrong number or type of arguments'} end
  return {ok = ...}
end

-- The first of several words is the error code.
function redis.error_reply(...)
  if not isOneString(...) then return {err = 'ERR wrong number or type of arguments'} end
  local text = (...):gsub('^%-', '')
  local code, message = text:match('^([^ ]*) (.*)')
  return {err = (code or 'ERR') .. ' ' .. (message or text):match('^[\r\n]*(.-)[\r\n]*$')}
end

redis.REDIS_VERSION, redis.REDIS_VERSION_NUM = VERSION, tonumber(VERSION_NUMBER)
redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL = 0, 1, 2, 2, 3
function redis.replicate_commands() return true end
function redis.breakpoint() return false end
function redis.debug() end
function redis.set_repl() end
function redis.acl_check_cmd() return true end

-- The reply is one flat list in prefix notation, see lua-values.ts. The interpreter's own encoder runs metamethods
-- where no error can be caught, and overflows Lua's stack on nested tables.
local parts, size = {}, 0

local NULL = {ok = '_'}

local function mark(text, ...)
  local marker = {ok = text}
  size = size + 1
  parts[size] = marker
  for at = 1, select('#', ...) do
    size = size + 1
    parts[size] = select(at, ...)
  end
  return marker
end

local function field(value, name, kind)
  local found = rawget(value, name)
  return type(found) == kind and found or nil
end

-- Encodes a table that stands for a single value. Returns nil for other tables.
local function encodeTyped(value)
  if field(value, 'err', 'string') then return mark('-', value.err) end
  if field(value, 'ok', 'string') then return mark('+', value.ok) end
  if field(value, 'double', 'number') then return mark(',', format('%.17g', value.double)) end
  if field(value, 'big_number', 'string') then return mark('(', value.big_number) end
  local verbatim = field(value, 'verbatim_string', 'table')
  if verbatim and field(verbatim, 'format', 'string') and field(verbatim, 'string', 'string') then
    return mark('=', verbatim.format, verbatim.string)
  end
end

local depthMax = tonumber(DEPTH_MAX)

local function encode(value, depth)
  local kind = type(value)
  if kind == 'boolean' and version == 3 then return mark(value and 't' or 'f') end
  if kind ~= 'table' then
    size = size + 1
    parts[size] = (kind == 'string' or kind == 'number') and value or value == true and 1 or NULL
    return
  end
  -- Most tables are plain lists, which this finds in half the time.
  local isList = not (getmetatable(value) or value.err or value.ok or value.double or value.big_number
    or value.verbatim_string or value.map or value.set)
  if not isList and encodeTyped(value) then return end
  if depth > depthMax then raise({err = 'ERR reached lua stack limit'}) end
  local map, count = not isList and field(value, 'map', 'table'), 0
  local members = map or not isList and field(value, 'set', 'table')
  local marker = mark('')
  if members then
    for name, item in next, members do
      count = count + 1
      encode(name, depth + 1)
      if map then encode(item, depth + 1) end
    end
  else
    while rawget(value, count + 1) ~= nil do
      count = count + 1
      encode(value[count], depth + 1)
    end
  end
  marker.ok = (map and '%' or members and '~' or '*') .. count
end

-- Returns the line of the script that is running. A tail call leaves none.
local function currentLine()
  for level = 3, 10 do
    local line = select(2, try(raise, '', level)):match('^user_script:(%d+):')
    if line then return line end
  end
end

local function describe(problem)
  local line, text = currentLine()
  if type(problem) == 'table' then
    text = field(problem, 'err', 'string') or 'ERR unknown error'
  else
    text = 'ERR ' .. tostring(problem):gsub('^prelude:%d+: ', line and 'user_script:' .. line .. ': ' or '')
  end
  return {{ok = '!'}, text, line or ''}
end

-- The last two items of ARGV are the script and its random seed. Without a seed, it is only compiled.
function run_script()
  local last = #ARGV
  local text, seed = ARGV[last - 1], tonumber(ARGV[last])
  ARGV[last - 1], ARGV[last] = nil, nil
  local script, problem = loadstring(text, '@user_script')
  if not script then return {{ok = '-'}, 'ERR Error compiling script (new function): ' .. problem} end
  if not seed then return {NULL} end
  randomseed(seed)
  local isDone, failure = xpcall(function() encode((script()), 1) end, describe)
  if isDone then return parts end
  -- Lua calls no handler if it is out of memory.
  return type(failure) == 'table' and failure or describe(failure)
end
