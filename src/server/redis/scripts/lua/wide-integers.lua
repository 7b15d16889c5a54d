-- C's `long` has only 32 bits in WebAssembly, too few for a time in milliseconds. So `string.format` and `tonumber`
-- compute larger integers in Lua.
local type, select, unpack, format, tonumber = type, select, unpack, string.format, tonumber

local BASES = {d = 10, i = 10, u = 10, o = 8, x = 16, X = 16}

local function isWide(arg)
  local number = tonumber(arg)
  return number and (number <= -1 or number >= 2^31)
end

local function unsigned(number, base)
  local high, low, text = math.floor(number / 2^32) % 2^32, number % 2^32, ''
  repeat
    low = high % base * 2^32 + low
    text = format('%x', low % base) .. text
    high, low = math.floor(high / base), math.floor(low / base)
  until high == 0 and low == 0
  return text
end

local function integer(number, flags, width, precision, kind)
  local whole, sign, text = math.modf(number), ''
  if kind == 'd' or kind == 'i' then
    sign, text = whole < 0 and '-' or flags:match('+') or flags:match(' ') or '', format('%.0f', math.abs(whole))
  else
    sign, text = flags:find('#') and ({o = '0', x = '0x', X = '0x'})[kind] or '', unsigned(whole, BASES[kind])
  end
  local isLeft = flags:find('-', 1, true)
  local least = tonumber(precision:sub(2)) or flags:find('0') and not isLeft and width - #sign or 0
  text = sign .. ('0'):rep(least - #text) .. text
  if kind == 'X' then text = text:upper() end
  local gap = (' '):rep(width - #text)
  return isLeft and text .. gap or gap .. text
end

function string.format(pattern, ...)
  local args, count, at, hasWide = {...}, select('#', ...), 0, false
  for index = 1, count do hasWide = hasWide or isWide(args[index]) end
  if hasWide and type(pattern) == 'string' then
    pattern = pattern:gsub('%%([-+ #0]*)(%d?%d?)(%.?%d?%d?)(.)', function(flags, width, precision, kind)
      if kind == '%' then return end
      at = at + 1
      if not BASES[kind] or not isWide(args[at] or 0) then return end
      args[at] = integer(tonumber(args[at]), flags, tonumber(width) or 0, precision, kind)
      return '%s'
    end)
  end
  return (format(pattern, unpack(args, 1, count)))
end

function _G.tonumber(...)
  local number, text, base = tonumber(...), ...
  if not base or not number or tonumber(base) == 10 then return number end
  if number < 2^32 - 1 and not string.find(text, '-', 1, true) then return number end
  -- Two exact halves, so that the result is rounded only once.
  local high, low = 0, 0
  for digit in string.gmatch(text, '%w') do
    low = low * base + (tonumber(digit, base) or 0)
    high, low = high * base + math.floor(low / 2^32), low % 2^32
  end
  if high >= 2^32 then return 2^64 end
  if string.find(text, '-', 1, true) and high + low > 0 then high, low = 2^32 - high, -low end
  return high * 2^32 + low
end
