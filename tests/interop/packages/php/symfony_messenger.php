<?php
// Symfony Messenger: messages in a stream, delayed messages
// Needs: the home

declare(strict_types=1);

require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Redis/autoload.php';
require 'races.php';

use Symfony\Component\Messenger\Bridge\Redis\Transport\Connection;
use Symfony\Component\Messenger\Bridge\Redis\Transport\RedisTransport;
use Symfony\Component\Messenger\Envelope;
use Symfony\Component\Messenger\Stamp\DelayStamp;

$transports = together(fn (int $site) => new RedisTransport(Connection::fromDsn(
    'redis://127.0.0.1:' . port($site) . "/messages/group/site$site",
    ['delete_after_ack' => true],
)));
race_jobs(
    // Every other message is delayed, and both workers move due messages to the stream.
    fn (int $site, string $name) => $transports[$site]->send(
        new Envelope((object) ['name' => $name], (int) $name[-1] % 2 ? [new DelayStamp(500)] : []),
    ),
    function (int $site) use ($transports): never {
        for (;; usleep(10_000)) {
            foreach ($transports[$site]->get() as $envelope) {
                job($envelope->getMessage()->name, $site);
                $transports[$site]->ack($envelope);
            }
        }
    },
);
