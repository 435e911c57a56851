<?php
// Laravel, cache: cache, locks
// Needs: the home

declare(strict_types=1);

require 'laravel.php';

$caches = together(cache_at(...));
race_cache(
    fn (int $site, string $value) => $caches[$site]->put('key', $value, 60),
    fn (int $site) => $caches[$site]->get('key'),
);
$locks = together(fn (int $site) => $caches[$site]->lock('lock', 30));
race_lock(fn (int $site) => $locks[$site]->get(), fn (int $site) => $locks[$site]->release());
