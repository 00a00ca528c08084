#!/usr/bin/env bash
# Usage: scripts/install-tools.sh [gate | search]
#
# Installs the Debian packages that the gate needs and that are missing; with "search" also those of the search. Only root can install them.
# The Go toolchain has to be there.
set -euo pipefail

has() { command -v "$1" >/dev/null; }

missing=()
has go || { echo "the Go toolchain is missing: see https://go.dev/dl/" && exit 1; }
has gcc || missing+=(gcc libc6-dev) # the race detector links with C
has curl || missing+=(curl ca-certificates)
has python3 || missing+=(python3)
has git || missing+=(git)
has jq || missing+=(jq) # the manual's examples use it
has ps || missing+=(procps)
has mypy || missing+=(mypy)
has pyflakes3 || missing+=(pyflakes3)
has shellcheck || missing+=(shellcheck)
has strace || missing+=(strace)                         # slows disks down
has redis-server || missing+=(redis-server redis-tools) # the Redis port must answer as it does
has prometheus || missing+=(prometheus)                 # promtool too
/usr/bin/python3 -c 'import redis' 2>/dev/null || missing+=(python3-redis)
if [ "${1-}" = search ]; then
	has systemctl || missing+=(systemd)
	has ip || missing+=(iproute2)
	has docker || missing+=(docker.io)
	has docker-compose || docker compose version >/dev/null 2>&1 || missing+=(docker-compose)
	has chromium || missing+=(chromium)
	has haproxy || missing+=(haproxy)   # balances the Redis ports
	has nginx || missing+=(nginx)       # balances the HTTP ports
	has gunicorn || missing+=(gunicorn) # forks workers that use the Python client
	has uwsgi_python3 || missing+=(uwsgi-plugin-python3)
	/usr/bin/python3 -c 'import fastapi, gevent, uvicorn' 2>/dev/null || missing+=(python3-fastapi python3-gevent python3-uvicorn)
	# The standard HTTP clients of these languages read while a node stops.
	has ruby || missing+=(ruby)
	has javac || missing+=(default-jdk-headless)
	has node || missing+=(nodejs)
	php -r 'curl_init();' >/dev/null 2>&1 || missing+=(php-cli php-curl)
	/usr/bin/python3 -c 'import requests' 2>/dev/null || missing+=(python3-requests)
	/usr/bin/python3 -c 'import pip, setuptools, wheel' 2>/dev/null || missing+=(python3-pip python3-setuptools python3-wheel)
	ruby -e 'require "redis"' 2>/dev/null || missing+=(ruby-redis) # runs the manual's settings for redis-rb
fi

if [ "${#missing[@]}" -eq 0 ]; then
	exit 0
fi
if [ "$(id -u)" != 0 ]; then
	echo "missing, and only root can install it: ${missing[*]}"
	exit 1
fi
export DEBIAN_FRONTEND=noninteractive
apt-get update -q
apt-get install -y -q --no-install-recommends "${missing[@]}"
