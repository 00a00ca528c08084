<?php
// Keeps a PHP session, with its lock, at the Redis port at the given address.
set_error_handler(function ($level, $message) { fwrite(STDERR, "$message\n"); exit(1); });
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', 'tcp://' . $argv[1]);
ini_set('redis.session.locking_enabled', '1');
ini_set('redis.session.lock_expire', '3600');

session_id('visitor');
for ($visit = 0; $visit < 3; $visit++) {
    session_start();
    $visits = $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
    session_write_close();
}
session_start();
session_destroy();
session_id('visitor');
session_start();
if ($visits !== 3 || $_SESSION !== []) {
    trigger_error("$visits visits, or the session outlived its end");
}
