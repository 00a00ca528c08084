<?php
// Uses Laravel's limiters, locks, sessions and cache against the Redis port at the given address. As in a new Laravel project, the cache
// and its limiter are in database 1, and locks and sessions in database 0.
require 'Illuminate/autoload.php';
require 'want.php';

[$host, $port] = explode(':', $argv[1]);
$app = new Illuminate\Container\Container();
$app['config'] = new Illuminate\Config\Repository([
    'database' => ['redis' => [
        'client' => 'phpredis',
        'options' => ['prefix' => 'laravel_database_'],
        'default' => ['host' => $host, 'port' => $port, 'database' => '0'],
        'cache' => ['host' => $host, 'port' => $port, 'database' => '1'],
    ]],
    'cache' => [
        'default' => 'redis',
        'prefix' => 'laravel_cache',
        'stores' => ['redis' => ['driver' => 'redis', 'connection' => 'cache', 'lock_connection' => 'default']],
    ],
    'session' => ['driver' => 'redis', 'lifetime' => 120, 'cookie' => 'laravel_session'],
]);
(new Illuminate\Redis\RedisServiceProvider($app))->register();
(new Illuminate\Cache\CacheServiceProvider($app))->register();
$cache = $app['cache']->store();

$limiter = $app[Illuminate\Cache\RateLimiter::class];
$login = fn () => $limiter->attempt('login', 5, fn () => true, 3600);
want(passed($login), 5);
want(passed(fn () => $app['redis']->throttle('mail')->allow(5)->every(3600)->block(0)->then(fn () => true, fn () => false)), 5);

$lock = $cache->lock('report', 3600);
want($lock->get(), true);
want($cache->lock('report', 3600)->get(), false);
want($cache->lock('report', 3600)->release(), false);

$openSession = function (?string $id) use ($app) {
    $session = (new Illuminate\Session\SessionManager($app))->driver();
    $session->setId($id);
    $session->start();
    return $session;
};
$session = $openSession(null);
$session->put('user', 'Ann');
$session->save();

// Clearing the cache resets the limiter, and leaves database 0 alone.
want($cache->flush(), true);
want(passed($login), 5);
want($openSession($session->getId())->get('user'), 'Ann');
want($lock->release(), true);
want($cache->lock('report', 3600)->get(), true);
