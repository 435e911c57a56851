<?php
// Symfony Cache: cache, tags

declare(strict_types=1);

require 'Symfony/Component/Cache/autoload.php';
require 'races.php';

use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;

$caches = together(fn (int $site) => new RedisTagAwareAdapter(connect($site), 'app'));
race_cache(
    fn (int $site, string $value) => $caches[$site]->save($caches[$site]->getItem('key')->set($value)->tag('tag')),
    fn (int $site) => $caches[$site]->getItem('key')->get(),
);
settle();
$caches[1]->invalidateTags(['tag']);
settle();
check(together(fn (int $site) => $caches[$site]->hasItem('key')), [false, false], 'items with an invalid tag');
