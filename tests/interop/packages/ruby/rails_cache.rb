# Rails: cache, counters, locks by `unless_exist`
# Needs: the home

require "logger"
require "active_support"
require "active_support/cache"
require_relative "races"

# The store hides errors by default.
error_handler = ->(exception:, **) { raise exception }
caches = URLS.map { |url| ActiveSupport::Cache::RedisCacheStore.new(url:, error_handler:) }

together { |site| caches[site].write("key", "value#{site}", expires_in: 60) }
together { |site| 5.times { caches[site].increment("count") } }
settle
check caches[1].fetch("key") { "missing" }, caches[0].read("key"), "the value after concurrent writes"
check caches.map { |cache| cache.read("count", raw: true) }, %w[10 10], "the counter"
caches[1].delete("key")
settle
check caches[0].read("key"), nil, "a deleted value"

ROUNDS.times do |round|
  holders = together { |site| caches[site].write("lock#{round}", site, unless_exist: true, expires_in: 60) }
  check holders.count(&:itself), 1, "holders of the lock"
end
measure("write and read") { |site| caches[site].write("key", "value") && caches[site].read("key") }
measure("lock") { |site| caches[site].write("lock", site, unless_exist: true) }
