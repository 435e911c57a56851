<?php
// Jobs of Laravel, for `cargo xtask jobs`.

declare(strict_types=1);

require 'laravel.php';

$queue = queue_at(0, 15);
if ($argv[1] === 'work') {
    consume($queue, function (int $number): void {
        usleep(50_000);
        file_put_contents(getenv('DONE'), "$number\n", FILE_APPEND);
    });
}
for ($number = (int) $argv[2]; $number < $argv[2] + $argv[3];) {
    try {
        $queue->push('Note', $number);
        $number++;
    } catch (RedisException $error) {
        // While the link to the home is cut, the server refuses the job.
        str_starts_with($error->getMessage(), 'LOADING') or throw $error;
        usleep(100_000);
    }
}
