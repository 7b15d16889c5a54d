-- The library `struct` with the sizes of a 64-bit machine. The interpreter's own has only 32-bit integers. It is over
-- ten times as fast, so it still gets all calls for which these are enough.
local raise, type, tonumber, unpack, concat = error, type, tonumber, unpack, table.concat
local floor, modf, min, band, char = math.floor, math.modf, math.min, bit.band, string.char
local packNarrow, unpackNarrow, sizeNarrow = struct.pack, struct.unpack, struct.size

local SIZES = {b = 1, B = 1, h = 2, H = 2, i = 4, I = 4, l = 8, L = 8, T = 8, f = 4, d = 8, x = 1, c = 1, s = 0}
local INTEGER_BYTES_MAX = 8

local function check(isMet, problem)
  if not isMet then raise(problem) end
end

local function asString(value)
  check(type(value) == 'string' or type(value) == 'number', 'bad argument to struct (string expected)')
  return value .. ''
end

local function asNumber(value)
  local number = tonumber(value or false)
  check(number, 'bad argument to struct (number expected)')
  return number
end

-- Calls `visit(option, size, padding, order, offset)` for each field, which returns the actual size of the field.
-- Returns the offset after the last field.
local function walk(layout, offset, visit)
  local order, alignment = '<', 1
  for option, count in asString(layout):gmatch('(.)(%d*)') do
    check(count == '' or option:find('[ciI!]'), "invalid format option '" .. count:sub(1, 1) .. "'")
    local size = tonumber(count) or SIZES[option]
    if option == '<' or option == '>' then
      order = option
    elseif option == '!' then
      alignment = size or INTEGER_BYTES_MAX
      check(alignment > 0 and band(alignment, alignment - 1) == 0, 'the alignment is not a power of 2')
    elseif option ~= ' ' then
      check(size, "invalid format option '" .. option .. "'")
      check(option == 'c' or size <= INTEGER_BYTES_MAX, 'struct supports integers of at most 8 bytes')
      local unit = (option == 'c' or size == 0) and 1 or min(size, alignment)
      local padding = band(unit - band(offset, unit - 1), unit - 1)
      offset = offset + padding + visit(option, size, padding, order, offset + padding)
    end
  end
  return offset
end

local function packInteger(number, size, order)
  local rest, bytes = modf(number), {}
  check(rest >= -2^63 and rest < 2^64, 'bad argument to struct (the number needs more than 64 bits)')
  for at = 1, size do
    bytes[order == '<' and at or size + 1 - at] = rest % 256
    rest = floor(rest / 256)
  end
  return char(unpack(bytes, 1, size))
end

-- Adds two exact halves, so that the result is rounded only once.
local function unpackInteger(bytes, isSigned, order)
  if order == '<' then bytes = bytes:reverse() end
  local high, low = 0, 0
  for at = 1, #bytes do
    local byte = bytes:byte(at)
    if at == 1 and isSigned and byte > 127 then byte = byte - 256 end
    if #bytes - at >= 4 then high = high * 256 + byte else low = low * 256 + byte end
  end
  return high * 2^32 + low
end

-- Maps a layout to the positions of its integers among the values, or to false if one of them has over 32 bits.
local narrowLayouts = setmetatable({}, {__index = function(known, layout)
  if type(layout) ~= 'string' then return false end
  local positions = not (layout:find('[lLT]') or layout:find('[iI][05-9]') or layout:find('[iI]%d%d')) and {}
  if positions then
    local options = layout:gsub('[^bBhHiIfdcs]', '')
    for position in options:gmatch('()[bBhHiI]') do positions[#positions + 1] = position end
  end
  known[layout] = positions
  return positions
end})

local function areNarrow(values, positions)
  for at = 1, #positions do
    local number = values[positions[at]]
    if type(number) ~= 'number' then number = tonumber(number or false) end
    if number and not (number >= -2^31 and number < 2^32) then return false end
  end
  return true
end

function struct.pack(layout, ...)
  local values, positions = {...}, narrowLayouts[layout]
  if positions and areNarrow(values, positions) then return packNarrow(layout, ...) end
  local used, parts = 0, {}
  walk(layout, 0, function(option, size, padding, order)
    if option ~= 'x' then used = used + 1 end
    local value, bytes = values[used], '\0'
    if option == 's' then
      bytes = asString(value) .. '\0'
    elseif option == 'c' then
      check(#asString(value) >= size, 'bad argument to struct (string too short)')
      bytes = asString(value):sub(1, size == 0 and -1 or size)
    elseif option == 'f' or option == 'd' then
      bytes = packNarrow(order .. option, asNumber(value))
    elseif option ~= 'x' then
      bytes = packInteger(asNumber(value), size, order)
    end
    parts[#parts + 1] = ('\0'):rep(padding) .. bytes
    return #bytes
  end)
  return concat(parts)
end

function struct.unpack(layout, data, start)
  if narrowLayouts[layout] then return unpackNarrow(layout, data, start) end
  data, start = asString(data), modf(asNumber(start or 1))
  check(start > 0, 'bad argument to struct (offset must be 1 or greater)')
  local values = {}
  local offset = walk(layout, start - 1, function(option, size, _, order, at)
    if option == 'c' and size == 0 then
      size = tonumber(values[#values] or false)
      check(size, "format 'c0' needs a previous size")
      size, values[#values] = modf(size), nil
    elseif option == 's' then
      local last = data:find('\0', at + 1, true)
      check(last, 'unfinished string in data')
      size = last - at
    end
    check(size >= 0 and at + size <= #data, 'bad argument to struct (data string too short)')
    local bytes = data:sub(at + 1, at + size)
    if option == 'c' or option == 's' then
      values[#values + 1] = option == 's' and bytes:sub(1, -2) or bytes
    elseif option == 'f' or option == 'd' then
      values[#values + 1] = unpackNarrow(order .. option, bytes)
    elseif option ~= 'x' then
      values[#values + 1] = unpackInteger(bytes, option == option:lower(), order)
    end
    return size
  end)
  values[#values + 1] = offset + 1
  return unpack(values)
end

function struct.size(layout)
  if narrowLayouts[layout] then return sizeNarrow(layout) end
  return walk(layout, 0, function(option, size)
    check(option ~= 's' and (option ~= 'c' or size > 0), "options 's' and 'c0' have no fixed size")
    return size
  end)
end
