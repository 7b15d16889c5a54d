-- `math.random` with the generator of Redis (POSIX lrand48), so that a seed gives the same numbers in both.
local raise, select, tonumber, floor, modf = error, select, tonumber, math.floor, math.modf

-- The state has 48 bits. It is kept in halves, whose products are exact.
local HALF, FACTOR_HIGH, FACTOR_LOW, INCREMENT = 2^24, 0x5DE, 0xECE66D, 0xB
local RANDOM_MAX = 2^31 - 1
local high, low = 0, 0

-- Converts an argument as C does to an `int`, which keeps the lowest 32 bits.
local function integer(value, position, name)
  local number = tonumber(value or false)
  if not number then raise('bad argument #' .. position .. " to '" .. name .. "' (number expected)", 3) end
  return (modf(number) % 2^32 + 2^31) % 2^32 - 2^31
end

function math.randomseed(seed)
  seed = integer(seed, 1, 'randomseed') % 2^32
  high, low = floor(seed / 2^8), seed % 2^8 * 2^16 + 0x330E
end

function math.random(...)
  local product = low * FACTOR_LOW + INCREMENT
  high, low = (high * FACTOR_LOW + low * FACTOR_HIGH + floor(product / HALF)) % HALF, product % HALF
  local fraction = (high * 2^7 + floor(low / 2^17)) % RANDOM_MAX / RANDOM_MAX
  local count, first, second = select('#', ...), ...
  if count == 0 then return fraction end
  if count > 2 then raise('wrong number of arguments', 2) end
  local least, most = 1, integer(first, 1, 'random')
  if count == 2 then least, most = most, integer(second, 2, 'random') end
  if least > most then raise('bad argument #' .. count .. " to 'random' (interval is empty)", 2) end
  return floor(fraction * (most - least + 1)) + least
end
