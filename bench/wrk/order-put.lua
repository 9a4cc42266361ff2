-- PUT of orders of about 240 bytes to 100,000 keys. `customer` and `total` differ each time.
local i = 0
local headers = { ["Content-Type"] = "application/json" }
local body = '{"value":{"customer":"c%d","status":"open","createdAt":"2025-03-01T08:15:00.000Z",'
  .. '"address":{"city":"Oslo","street":"123 Main Street"},'
  .. '"items":[{"sku":"s1234","count":1},{"sku":"s5678","count":2}],"note":"ring twice","total":%d}}'
math.randomseed(os.time())
request = function()
  i = i + 1
  local value = string.format(body, math.random(0, 2 ^ 31 - 1), math.random(1, 1000))
  return wrk.format("PUT", "/api/v1/kv/order:" .. (i * 7919 % 100000), headers, value)
end
