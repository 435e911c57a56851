# Jobs of Sidekiq, for `cargo xtask jobs`.

require "sidekiq"

class Note
  include Sidekiq::Worker

  def perform(number)
    sleep 0.05
    File.write(ENV.fetch("DONE"), "#{number}\n", mode: "a")
  end
end

return if Sidekiq.server?

role, first, count = ARGV
exec "sidekiq", "--concurrency=1", "--timeout=1", "--require=#{__FILE__}" if role == "work"
count.to_i.times do |offset|
  Note.perform_async(first.to_i + offset)
rescue StandardError => e
  # While the link to the home is cut, the server refuses the job.
  raise unless e.message.include?("LOADING ")

  sleep 0.1
  retry
end
