# Reads lines "CLIENT URL", gets the URL on the connection that it keeps for that line, and prints the status or the error.
require "net/http"

$stdout.sync = true
kept = {}
$stdin.each_line do |line|
  url = URI(line.split.last)
  kept[line] ||= Net::HTTP.start(url.host, url.port, nil, keep_alive_timeout: 60)
  puts kept[line].get(url.request_uri).code
rescue StandardError => e
  puts e.class
end
