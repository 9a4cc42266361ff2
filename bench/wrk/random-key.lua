-- GET, PUT or a range of 100 (CALL) at a random key out of KEYS. Each process gets its own SEED.
local call, keys = os.getenv("CALL"), tonumber(os.getenv("KEYS"))
local headers = { ["Content-Type"] = "application/json" }
local body = '{"value":{"name":"John","age":30,"pad":"' .. string.rep("x", 60) .. '"}}'
math.randomseed(tonumber(os.getenv("SEED")))
request = function()
  local key = string.format("key:%012d", math.random(0, keys - 100))
  if call == "RANGE" then return wrk.format("GET", "/api/v1/kv/range?limit=100&startKey=" .. key) end
  if call == "PUT" then return wrk.format("PUT", "/api/v1/kv/" .. key, headers, body) end
  return wrk.format("GET", "/api/v1/kv/" .. key)
end
