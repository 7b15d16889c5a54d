-- Redis keeps the lowest 32 bits of a seed. The interpreter would turn all larger ones, such as times, into one number.
local raise, tonumber, randomseed = error, tonumber, math.randomseed

function math.randomseed(seed)
  local number = tonumber(seed or false)
  if not number then raise("bad argument #1 to 'randomseed' (number expected)", 2) end
  local whole = number - number % (number < 0 and -1 or 1)
  randomseed((whole % 2^32 + 2^31) % 2^32 - 2^31)
end
