# sidekiq-cron: periodic jobs
# Needs: the default entry cron_job:

require "sidekiq"
require "sidekiq/api"
require "sidekiq/cron"
require_relative "races"

POOLS = URLS.map { |url| ConnectionPool.new { Redis.new(url:) } }

# Sidekiq has one connection pool for each process. Here, each thread plays the process of a site.
def Sidekiq.redis_pool = POOLS[Thread.current[:site] || 0]

def at(site)
  Thread.current[:site] = site
  yield
end

Sidekiq.logger.level = Logger::ERROR
Sidekiq::Cron::Job.create(name: "tick", cron: "* * * * *", class: "Tick", queue: "ticks")
settle
jobs = SITES.map { |site| at(site) { Sidekiq::Cron::Job.find("tick") } }
time = Time.now.utc
ROUNDS.times do
  time += 60
  together { |site| at(site) { jobs[site].test_and_enque_for_time!(time) } }
  settle
end
check Sidekiq::Queue.new("ticks").size, ROUNDS, "jobs of #{ROUNDS} ticks"
measure("tick") { |site| at(site) { jobs[site].test_and_enque_for_time!(time += 60) } }
