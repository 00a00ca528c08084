#!/usr/bin/env bash
# Usage: scripts/redis-libraries-test.sh [--install]
#
# Runs the programs of scripts/redisclients against three nodes, and then against a redis-server. It starts all servers itself.
# The libraries are Go modules and packages of Debian 12. --install installs the packages first, which needs root.
set -euo pipefail
cd "$(dirname "$0")/.."

packages=(
	redis-server redis-tools nodejs node-redis python3-django-redis python3-tooz
	php-cli php-redis php-laravel-framework php-symfony-cache php-symfony-lock php-symfony-rate-limiter
	ruby ruby-activesupport ruby-rack-attack ruby-redis-rack
)
case "$*" in
'') ;;
--install)
	apt-get update -q
	apt-get install -y -q --no-install-recommends "${packages[@]}"
	;;
*) echo "unknown argument $*: see the top of $0" >&2 && exit 2 ;;
esac

missing=()
for package in "${packages[@]}"; do
	[ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
done
if [ "${#missing[@]}" -gt 0 ]; then
	echo "Debian packages are missing: ${missing[*]}. Install them, or run this as root with --install" >&2
	exit 1
fi
go test ./internal/test/systemtest -count=1 -run '^(TestRedisPrograms|TestRedisSettingsSendOnce)$' -all-redis-programs -v
