# Uses Rails' cache, rack-attack and the sessions of redis-rack against the Redis port at the given address.
require "active_support/all"
require "rack"
require "rack/attack"
require "rack/session/redis"

def want(got, wanted)
  raise "got #{got.inspect}, want #{wanted.inspect}" unless got == wanted
end

# The cache passes all keys to one MGET or DEL, and hides errors.
cache = ActiveSupport::Cache::RedisCacheStore.new(url: "redis://#{ARGV[0]}/2", namespace: "rails")
pages = (1..600).to_h { |i| ["page#{i}", i] }
pages.each { |key, value| cache.write(key, value) }
want cache.read_multi(*pages.keys) == pages, true
cache.clear
want cache.redis.dbsize, 0

# Windows begin at multiples of the period, so none begins in the next 40 minutes.
Rack::Attack.cache.store = cache
Rack::Attack.throttle("login", limit: 5, period: (Time.now.to_i + 3600) / 1000) { "Ann" }
site = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, []] }))
want Array.new(20) { site.get("/").status }, [200] * 5 + [429] * 15

count_visits = lambda do |env|
  session = env["rack.session"]
  session.options[:renew] = env["PATH_INFO"] == "/login"
  session["visits"] = session["visits"].to_i + 1
  [200, {}, [session["visits"].to_s]]
end
site = Rack::MockRequest.new(Rack::Session::Redis.new(count_visits, redis_server: "redis://#{ARGV[0]}/0/rack:session", expire_after: 3600))
cookie_of = ->(response) { { "HTTP_COOKIE" => response["Set-Cookie"][/[^;]+/] } }
guest = cookie_of[site.get("/")]
user = cookie_of[site.get("/login", guest)]
want [site.get("/", user).body, site.get("/", guest).body], %w[3 1]
