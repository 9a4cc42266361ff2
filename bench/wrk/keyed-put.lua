-- As put.lua, each with a new Idempotency-Key that is as long and as random as a UUID.
local i = 0
local headers = { ["Content-Type"] = "application/json" }
local body = '{"value":{"name":"John","age":30,"pad":"' .. string.rep("x", 60) .. '"}}'
local run = string.format("-4000-8000-%012x", os.time())
math.randomseed(os.time())
request = function()
  i = i + 1
  headers["Idempotency-Key"] = string.format("%08x-%04x%s", math.random(0, 2 ^ 31 - 1), i % 65536, run)
  return wrk.format("PUT", "/api/v1/kv/user:" .. (i * 7919 % 100000), headers, body)
end
