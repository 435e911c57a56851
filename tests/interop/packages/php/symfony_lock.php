<?php
// Symfony Lock: locks
// Needs: the home

declare(strict_types=1);

require 'Symfony/Component/Lock/autoload.php';
require 'races.php';

use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

$locks = together(fn (int $site) => (new LockFactory(new RedisStore(connect($site))))->createLock('lock'));
race_lock(fn (int $site) => $locks[$site]->acquire(), fn (int $site) => $locks[$site]->release());
