<?php
// Laravel, queue: jobs, delayed jobs
// Needs: the home

declare(strict_types=1);

require 'laravel.php';

$queues = together(fn (int $site) => queue_at($site, 600));
race_jobs(
    // Every other job is delayed, and both workers move due jobs to the queue.
    fn (int $site, string $name) => (int) $name[-1] % 2
        ? $queues[$site]->later(1, 'Job', $name)
        : $queues[$site]->push('Job', $name),
    fn (int $site) => consume($queues[$site], fn (string $name) => job($name, $site)),
);
