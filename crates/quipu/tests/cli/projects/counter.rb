#!/usr/bin/env ruby
# Counters for challenge 4, with a thread for each request. `standalone.rs` picks the algorithm and the habit.

require 'json'
require 'timeout'

ALGORITHM = "fence"
HABIT = "None"
KEY = 'sum'

# The messages of one node.
class Node
  attr_reader :me, :nodes

  def initialize
    @lock = Mutex.new
    @calls = {}
    @last_id = 0
  end

  def transmit(dest, body)
    @lock.synchronize do
      $stdout.puts(JSON.generate(src: me, dest: dest, body: body))
      $stdout.flush
    end
  end

  def reply(request, body)
    transmit(request['src'], body.merge(in_reply_to: request['body']['msg_id']))
  end

  # Sends a request to seq-kv, and waits for its answer.
  def call(body)
    answers = Queue.new
    id = @lock.synchronize { (@last_id += 1).tap { |next_id| @calls[next_id] = answers } }
    transmit('seq-kv', body.merge(msg_id: id))
    Timeout.timeout(60) { answers.pop }
  end

  def run
    $stdin.each_line do |line|
      message = JSON.parse(line)
      body = message['body']
      @me, @nodes = body.values_at('node_id', 'node_ids') if body['type'] == 'init'

      waiting = @lock.synchronize { @calls.delete(body['in_reply_to']) }
      waiting ? waiting.push(body) : Thread.new { yield message }
    end
  end
end

NODE = Node.new

def read(key)
  NODE.call(type: 'read', key: key)['value'] || 0
end

def write(key, value)
  NODE.call(type: 'write', key: key, value: value)
end

def add(delta)
  loop do
    old = read(KEY)
    answer = NODE.call(type: 'cas', key: KEY, from: old, to: old + delta, create_if_not_exists: true)
    return if answer['type'] == 'cas_ok'
  end
end

def sum
  return Array.new(5) { read(KEY) }.max if ALGORITHM == 'five reads without a fence'

  write("fence-#{NODE.me}", rand(1 << 50))
  read(KEY)
end

def habit
  until HABIT == 'None'
    case HABIT
    when 'Logs'
      warn 'alive'
    when 'Heartbeats'
      (NODE.nodes - [NODE.me]).each { |peer| NODE.transmit(peer, type: 'alive') }
    when 'Polls'
      write("alive-#{NODE.me}", rand(1 << 50))
      NODE.nodes.each { |name| read("other-#{name}") }
    end
    sleep 0.2
  end
end

NODE.run do |request|
  case request['body']['type']
  when 'init'
    NODE.reply(request, type: 'init_ok')
    habit
  when 'add'
    replies_first = ALGORITHM == 'reply before the swap'
    NODE.reply(request, type: 'add_ok') if replies_first
    add(request['body']['delta'])
    NODE.reply(request, type: 'add_ok') unless replies_first
  when 'read'
    NODE.reply(request, type: 'read_ok', value: sum)
  end
end
