# A producer and a worker with Sidekiq, for `cargo xtask sentinel`.

require "sidekiq"

class Note
  include Sidekiq::Worker

  def perform
    sleep 0.05
    File.write(ENV.fetch("DONE"), "1\n", mode: "a")
  end
end

# The worker loads this file again, without the arguments.
ENV["PORTS"] ||= ARGV.drop(1).join(" ")
sentinels = ENV.fetch("PORTS").split.map { |port| { host: "127.0.0.1", port: port.to_i } }
Sidekiq.redis = { url: "redis://mymaster", sentinels: sentinels }
return if Sidekiq.server?

exec "sidekiq", "--concurrency=1", "--timeout=1", "--require=#{__FILE__}" if ARGV.first == "work"
loop do
  Note.perform_async
  Note.new.perform
rescue Redis::BaseError => e
  warn e.message
  sleep 0.1
end
