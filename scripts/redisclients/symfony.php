<?php
// Uses Symfony's Lock and RateLimiter against the Redis port at the given address.
require 'Symfony/Component/Cache/autoload.php';
require 'Symfony/Component/Lock/autoload.php';
require 'Symfony/Component/RateLimiter/autoload.php';
require 'want.php';

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;
use Symfony\Component\RateLimiter\RateLimiterFactory;
use Symfony\Component\RateLimiter\Storage\CacheStorage;

$redis = RedisAdapter::createConnection('redis://' . $argv[1]);
$locks = new LockFactory(new RedisStore($redis));
$first = $locks->createLock('symfony:invoice');
$second = $locks->createLock('symfony:invoice');

// A writer excludes all others.
want($first->acquire(), true);
want([$second->acquire(), $second->acquireRead()], [false, false]);
$first->refresh(3600);
want($redis->ttl('symfony:invoice') > 3000, true);
$first->release();

// Readers share the lock, and only the last one can become a writer.
want([$first->acquireRead(), $second->acquireRead()], [true, true]);
want($first->acquire(), false);
$second->release();
want($first->acquire(), true);

// The lock expires.
$first->refresh(3);
usleep(3_100_000);
want([$second->acquire(), $first->isAcquired()], [true, false]);
$second->release();
want($redis->exists('symfony:invoice'), 0);

$pool = new RedisAdapter($redis, 'symfony-limits');
foreach ([
    'fixed_window' => ['interval' => '1 hour'],
    'sliding_window' => ['interval' => '1 hour'],
    'token_bucket' => ['rate' => ['interval' => '1 hour']],
] as $policy => $options) {
    $limiters = new RateLimiterFactory(['id' => $policy, 'policy' => $policy, 'limit' => 5] + $options, new CacheStorage($pool), $locks);
    $login = fn () => $limiters->create('Ann')->consume()->isAccepted();
    want(passed($login), 5);
    want($pool->clear(), true);
    want($login(), true);
}
