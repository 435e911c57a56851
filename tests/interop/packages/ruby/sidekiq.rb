# Sidekiq: jobs, scheduled jobs
# Needs: the home

require "sidekiq"
require_relative "races"

class Job
  include Sidekiq::Worker

  def perform(name) = job(name, ENV.fetch("SITE"))
end

if Sidekiq.server?
  Sidekiq.options[:poll_interval_average] = 0.1
  return
end

workers = SITES.map do |site|
  spawn({ "SITE" => site.to_s, "REDIS_URL" => URLS[site] }, "sidekiq", "--concurrency=1", "--require=#{__FILE__}")
end
at_exit { Process.kill("KILL", *workers) }

clients = URLS.map { |url| Sidekiq::Client.new(ConnectionPool.new { Redis.new(url:) }) }
race_jobs do |site, name|
  # Every other job goes through the schedule, which both workers poll.
  schedule = name[-1].to_i.odd? ? { "at" => Time.now.to_f + 1 } : {}
  clients[site].push({ "class" => Job, "args" => [name], **schedule })
end
measure("enqueue") { |site| clients[site].push("class" => Job, "args" => ["measured"]) }
