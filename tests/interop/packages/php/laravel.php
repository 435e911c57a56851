<?php
// The parts of a Laravel application that use Redis.

declare(strict_types=1);

require 'Illuminate/autoload.php';
require 'races.php';

use Illuminate\Cache\RedisStore;
use Illuminate\Cache\Repository;
use Illuminate\Container\Container;
use Illuminate\Queue\RedisQueue;
use Illuminate\Redis\RedisManager;

/** Connects with the key prefix of a new application. */
function redis_at(int $site): RedisManager
{
    return new RedisManager(new Container(), 'phpredis', [
        'options' => ['prefix' => 'laravel_database_'],
        'default' => ['host' => '127.0.0.1', 'port' => port($site)],
    ]);
}

function cache_at(int $site): Repository
{
    return new Repository(new RedisStore(redis_at($site), 'laravel_cache'));
}

/** Returns a queue that repeats a job unless its worker deletes it within `$retryAfter` seconds. */
function queue_at(int $site, int $retryAfter): RedisQueue
{
    $queue = new RedisQueue(redis_at($site), retryAfter: $retryAfter, blockFor: 1);
    $queue->setContainer(new Container());
    return $queue;
}

/** Passes the data of each job to `$handle`. */
function consume(RedisQueue $queue, callable $handle): never
{
    while (true) {
        if ($job = $queue->pop()) {
            $handle($job->payload()['data']);
            $job->delete();
        }
    }
}
