require "redis-client"

r = RedisClient.new(host: "127.0.0.1", port: PORT, SETTINGS)
begin
  r.pipelined do |p|
    p.call("INCRBY", "KEY", 7001)
    p.call("GET", "KEY")
  end
rescue RedisClient::ConnectionError
  puts "failed"
end
puts r.call("GET", "KEY")
