<?php
// Races between clients at two sites, and the latency of an operation.
// Callbacks take the number of a site, which is 0 for the home. A script exits with the code 3 if it loses a race.

declare(strict_types=1);

const SITES = [0, 1];
/** The number of requests that a limiter must admit. */
const LIMIT = 6;
/** The number of jobs that each site enqueues. */
const JOBS = 8;
/** The number of times that a race is repeated. */
const ROUNDS = 3;

function port(int $site): int
{
    return parse_url(getenv(['REDIS_URL', 'REDIS_URL2'][$site]), PHP_URL_PORT);
}

function connect(int $site): Redis
{
    $redis = new Redis();
    $redis->connect('127.0.0.1', port($site));
    return $redis;
}

/** Ends the script as the loser of a race unless the result is the expected one. */
function check(mixed $result, mixed $expected, string $subject): void
{
    if ($result !== $expected) {
        echo "$subject: ", json_encode($result), ' instead of ', json_encode($expected), "\n";
        exit(3);
    }
}

/** Returns whether a condition holds before the timeout. */
function eventually(callable $condition, int $seconds = 30): bool
{
    for ($end = time() + $seconds; !$condition(); usleep(5000)) {
        if (time() > $end) {
            return false;
        }
    }
    return true;
}

/** Runs an action at the home, and then at the other site before the home's writes can have arrived there. */
function together(callable $action): array
{
    return array_map($action, SITES);
}

/** Waits until each site has the other's writes. Delivery is causal, so a marker arrives after them. */
function settle(): void
{
    foreach (SITES as $site) {
        [$marker, $there] = [uniqid(), connect(1 - $site)];
        connect($site)->setex($marker, 60, '1');
        eventually(fn () => $there->exists($marker)) or throw new Exception('a change has not arrived');
    }
}

/** Prints how much longer an operation takes at the other site than at the home, by the fastest of five calls. */
function measure(string $name, callable $operation): void
{
    $fastest = [INF, INF];
    foreach (SITES as $site) {
        for ($call = 0; $call < 5; $call++) {
            $start = hrtime(true);
            $operation($site);
            $fastest[$site] = min($fastest[$site], hrtime(true) - $start);
        }
    }
    printf("added latency of %s: %.1f\n", $name, ($fastest[1] - $fastest[0]) / 1e6);
}

/** Checks that concurrent writes converge, and that a later write at either site replaces them. */
function race_cache(callable $write, callable $read): void
{
    foreach (SITES as $site) {
        $values = ["first$site", "second$site"];
        together(fn (int $writer) => $write($writer, $values[$writer]));
        settle();
        $seen = together($read);
        $winner = in_array($seen[0], $values, true) ? $seen[0] : $values[0];
        check($seen, [$winner, $winner], 'values after concurrent writes');
        $write($site, 'later');
        check($read($site), 'later', "a site's own write");
        settle();
        check($read(1 - $site), 'later', "the other site's write");
    }
    measure('write and read', fn (int $site) => [$write($site, 'value'), $read($site)]);
}

/** Checks that one of two concurrent attempts gets a lock, and that either site gets it after a release. */
function race_lock(callable $acquire, callable $release): void
{
    for ($round = 0; $round < ROUNDS; $round++) {
        settle();
        $holders = array_keys(array_filter(together($acquire)));
        check(count($holders), 1, 'holders of the lock');
        $release($holders[0]);
    }
    settle();
    measure('lock and unlock', function (int $site) use ($acquire, $release): void {
        check($acquire($site), true, 'an attempt on a free lock');
        $release($site);
    });
}

/** Checks that a limiter admits exactly its limit if both sites ask for all of it. */
function race_limit(callable $request): void
{
    $admitted = 0;
    for ($round = 0; $round < LIMIT; $round++) {
        $admitted += count(array_filter(together($request)));
    }
    check($admitted, LIMIT, 'admitted requests');
    measure('request', $request);
}

/** The job of `race_jobs`. It blocks until the gate opens, so that both workers then compete for a backlog. */
function job(string $name, int $site): void
{
    file_put_contents(getenv('DONE'), "$name $site\n", FILE_APPEND);
    eventually(fn () => file_exists(getenv('DONE') . '.gate'), 120);
}

/** Checks that each job runs once, with a producer and a worker at each site. Each worker runs `$work` in a process. */
function race_jobs(callable $enqueue, callable $work): void
{
    global $argv;
    if (isset($argv[1])) {
        $work((int) $argv[1]);
        exit(1);
    }
    touch(getenv('DONE'));
    $workers = together(fn (int $site) => proc_open([PHP_BINARY, $argv[0], "$site"], [], $pipes));
    register_shutdown_function(fn () => array_map(fn ($worker) => proc_terminate($worker, 9), $workers));
    $runs = fn (int $column) => array_map(
        fn (string $line) => explode(' ', $line)[$column],
        file(getenv('DONE'), FILE_IGNORE_NEW_LINES),
    );

    $names = [];
    foreach (SITES as $site) {
        for ($number = 0; $number < JOBS; $number++) {
            $enqueue($site, $names[] = "job$site-$number");
        }
    }
    eventually(fn () => count(array_unique($runs(1))) === 2, 90) or throw new Exception('a worker takes no jobs');
    settle();
    touch(getenv('DONE') . '.gate');
    eventually(fn () => count(array_unique($runs(0))) === count($names));
    // A second run of a job would begin within a few round trips.
    sleep(1);
    $ran = $runs(0);
    sort($ran);
    check($ran, $names, 'jobs that ran');
    measure('enqueue', fn (int $site) => $enqueue($site, 'measured'));
}
