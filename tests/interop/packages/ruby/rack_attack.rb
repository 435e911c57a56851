# Rack::Attack: limits for requests
# Needs: the default entry rack::attack:

require "logger"
require "active_support"
require "rack/attack"
require_relative "races"

CACHES = URLS.map { |url| Rack::Attack::Cache.new.tap { |cache| cache.store = Redis.new(url:) } }

# Rack::Attack has one cache for each process. Here, each thread plays the process of a site.
Rack::Attack.define_singleton_method(:cache) { CACHES[Thread.current[:site]] }
Rack::Attack.throttle("all", limit: LIMIT, period: 86_400) { "me" }
APPLICATION = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, ["hello"]] }))

def admitted?(site)
  Thread.current[:site] = site
  APPLICATION.get("/").ok?
end

# A client's first request is too slow for a race.
first = SITES.count { |site| admitted?(site) }
settle
admitted = together { |site| LIMIT.times.count { admitted?(site) } }
check first + admitted.sum, LIMIT, "admitted requests"
measure("request") { |site| admitted?(site) }
