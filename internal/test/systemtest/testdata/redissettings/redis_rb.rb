require "redis"

r = Redis.new(host: "127.0.0.1", port: PORT, SETTINGS)
begin
  r.pipelined do |p|
    p.incrby("KEY", 7001)
    p.get("KEY")
  end
rescue Redis::BaseConnectionError
  puts "failed"
end
puts r.get("KEY")
