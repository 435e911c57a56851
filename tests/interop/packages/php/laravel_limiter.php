<?php
// Laravel, rate limiter: limits
// Needs: quipu home --for laravel

declare(strict_types=1);

require 'laravel.php';

$limiters = together(fn (int $site) => new Illuminate\Cache\RateLimiter(cache_at($site)));
race_limit(fn (int $site) => $limiters[$site]->attempt('me', LIMIT, fn () => true));
measure('admitted request', fn (int $site) => $limiters[$site]->attempt('you', 100, fn () => true));
