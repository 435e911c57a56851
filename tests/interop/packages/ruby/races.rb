# Races between clients at two sites, and the latency of an operation.
# Callbacks take the number of a site, which is 0 for the home. A script exits with the code 3 if it loses a race.

require "redis"
require "securerandom"

SITES = [0, 1].freeze
URLS = [ENV.fetch("REDIS_URL"), ENV.fetch("REDIS_URL2")].freeze
# The number of requests that a limiter must admit.
LIMIT = 6
# The number of jobs that each site enqueues.
JOBS = 8
# The number of times that a race is repeated.
ROUNDS = 3
# Workers report through files, so that the checks do not depend on the server.
DONE = ENV.fetch("DONE")
GATE = "#{DONE}.gate".freeze

# Ends the script as the loser of a race unless the result is the expected one.
def check(result, expected, subject)
  return if result == expected

  warn "#{subject}: #{result.inspect} instead of #{expected.inspect}"
  exit 3
end

def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

# Returns whether the block's condition holds before the timeout.
def eventually(seconds = 30)
  deadline = now + seconds
  sleep 0.005 until (holds = yield) || now > deadline
  holds
end

# Runs the block at both sites at the same moment.
def together(&action) = SITES.map { |site| Thread.new(site, &action) }.map(&:value)

# Waits until each site has the other's writes. Delivery is causal, so a marker arrives after them.
def settle
  together do |site|
    here, there = URLS.rotate(site).map { |url| Redis.new(url:) }
    marker = SecureRandom.hex
    here.set(marker, 1, ex: 60)
    eventually { there.get(marker) } or raise "the other site has not received the change"
  end
end

# Prints how much longer the block takes at the other site than at the home, by the fastest of five calls.
def measure(name)
  home, other = SITES.map do |site|
    Array.new(5) do
      start = now
      yield site
      now - start
    end.min
  end
  puts "added latency of #{name}: #{(1000 * (other - home)).round(1)}"
end

# The job of `race_jobs`. It blocks until the gate opens, so that both workers then compete for a backlog.
def job(name, site)
  File.write(DONE, "#{name} #{site}\n", mode: "a")
  eventually(120) { File.exist?(GATE) }
end

# Returns the name and the site of each run of a job.
def runs = File.exist?(DONE) ? File.readlines(DONE).map(&:split) : []

# Checks that each job runs once, with a producer and a worker at each site. The block enqueues a job by name.
def race_jobs
  names = SITES.map { |site| Array.new(JOBS) { |number| "job#{site}-#{number}" } }
  together { |site| names[site].each { |name| yield site, name } }
  eventually(90) { runs.uniq(&:last).size == 2 } or raise "a worker takes no jobs"
  settle
  File.write(GATE, "")
  eventually { runs.uniq(&:first).size == 2 * JOBS }
  # A second run of a job would begin within a few round trips.
  sleep 1
  check runs.map(&:first).sort, names.flatten, "jobs that ran"
end
