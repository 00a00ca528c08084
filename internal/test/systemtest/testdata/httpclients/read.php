<?php
// Reads lines "CLIENT URL", gets the URL on the connection that it keeps for that line, and prints the status or the error.
$kept = [];
while ($line = fgets(STDIN)) {
    [$client, $url] = explode(" ", trim($line));
    if ($client === "streams") {
        $body = @file_get_contents($url, context: stream_context_create(["http" => ["ignore_errors" => true]]));
        echo $body === false ? "no answer" : explode(" ", $http_response_header[0])[1], "\n";
        continue;
    }
    $curl = $kept[$line] ??= curl_init($url);
    curl_setopt_array($curl, [CURLOPT_RETURNTRANSFER => true, CURLOPT_PROXY => ""]);
    echo curl_exec($curl) === false ? curl_error($curl) : curl_getinfo($curl, CURLINFO_RESPONSE_CODE), "\n";
}
