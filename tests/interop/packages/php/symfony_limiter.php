<?php
// Symfony RateLimiter: limits, with a lock
// Needs: the home

declare(strict_types=1);

require 'Symfony/Component/Cache/autoload.php';
require 'Symfony/Component/Lock/autoload.php';
require 'Symfony/Component/RateLimiter/autoload.php';
require 'races.php';

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;
use Symfony\Component\RateLimiter\RateLimiterFactory;
use Symfony\Component\RateLimiter\Storage\CacheStorage;

$limiters = together(fn (int $site) => (new RateLimiterFactory(
    ['id' => 'api', 'policy' => 'fixed_window', 'limit' => LIMIT, 'interval' => '1 hour'],
    new CacheStorage(new RedisAdapter(connect($site))),
    new LockFactory(new RedisStore(connect($site))),
))->create('me'));
race_limit(fn (int $site) => $limiters[$site]->consume()->isAccepted());
