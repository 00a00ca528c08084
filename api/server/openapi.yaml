openapi: 3.1.0
info:
  title: ringkv
  version: "1"
  summary: A sharded, replicated key-value store.
  description: |
    Any node answers any request for any key. The value of a single key is sent as raw bytes; all other bodies are JSON
    in UTF-8.

    A key has 1 to 1,024 bytes of any value, percent-encoded in the path; `/` and `+` need no escape. The server does not
    normalize paths: `//`, `.` and `..` inside a key are part of it. Queries are form-encoded. Unknown and repeated
    parameters are errors; an empty parameter (`ttl=`) counts as absent, and a switch without `=` (`?keepttl`) is true.

    Every error is a problem document (RFC 9457). A path that is not listed here returns 404 with code `no_route`. A method
    that a path does not support returns 405 with `Allow`. For malformed HTTP, the response may be plain text with status
    400, or 431 if the header exceeds 32 KiB.

    Every response of a member has the header `Ringkv-Cluster`, the `cluster_id` of `/v1/cluster`. Any request may have this header
    too. If it names another cluster, the response is 421 with code `wrong_cluster`, and nothing happens. A node that is no member
    yet answers such a request with 503. The header `Ringkv-Level` of a response is the cluster's feature level.

    Any request may have the headers `traceparent` and `Ringkv-Client`, for the log of slow requests and for hot spots. Without
    a token, `Ringkv-Client` also tells the programs at one address apart for admission.

    A node that runs with `--secret-file` serves HTTPS only. Every request but those to `/healthz` and `/readyz` then needs an
    access token. Without a valid one the response is 401 with code `unauthorized`; if the token lacks a permission, it is 403 with
    code `forbidden`, and `detail` names the permission. An address that sends more than 10 wrong tokens a second gets 429 in place of 401.
    With `--transition` the node also serves plain HTTP without a token, except for `/v1/auth/tokens` (401) and the restore of a
    backup that would bring tokens (403).

    Requests for keys, transactions, watches and locks may wait for admission. Shortly before their timeout they get 503 `overloaded`,
    or 429 `too_many_requests` if the `max_work` of their token holds them back. Nothing has happened in both cases.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
servers:
  - url: http://127.0.0.1:8080
    description: a node on this machine
  - url: https://{node}
    description: a node that runs with `--secret-file`; `ringkv ca` prints the certificate to trust
    variables:
      node: {default: "127.0.0.1:8080"}
security:
  - bearer: []
  - basic: []
  - {} # a node without --secret-file
tags:
  - name: keys
  - name: transactions
    description: Atomic and strictly serializable, on any keys.
  - name: locks
    description: |
      Named locks with a TTL, a queue in order of arrival, and a fencing token. The store enforces the token: a transaction
      with the condition `{"lock","token"}` fails once the lock is lost.
  - name: watch
    description: A stream of changes.
  - name: indexes
    description: An index orders the keys below a prefix, its records, by fields of their JSON values. The cluster maintains it.
  - name: cluster
  - name: access
    description: Access tokens, for nodes that run with `--secret-file`.
  - name: operation
    description: For monitoring and orchestration.

paths:
  /v1/kv/{key}:
    parameters:
      - $ref: "#/components/parameters/TraceParent"
      - $ref: "#/components/parameters/ClientName"
      - $ref: "#/components/parameters/Key"
    get:
      operationId: getKey
      tags: [keys]
      summary: Read a key
      parameters:
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/ReadIfMatch"
        - $ref: "#/components/parameters/ReadIfNoneMatch"
      responses:
        "200": {$ref: "#/components/responses/Value"}
        "304": {$ref: "#/components/responses/NotModified"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/KeyNotFound"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/OverLimit"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headKey
      tags: [keys]
      summary: Read a key's metadata
      description: As GET, without a body.
      parameters:
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/ReadIfMatch"
        - $ref: "#/components/parameters/ReadIfNoneMatch"
      responses:
        "200":
          description: The key exists.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Ringkv-Partition: {$ref: "#/components/headers/Partition"}
            Ringkv-Ttl-Ms: {$ref: "#/components/headers/TTL"}
        "304": {$ref: "#/components/responses/NotModified"}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "404": {description: The key does not exist.}
        "412": {description: If-Match does not hold.}
        "413": {description: The key is too long.}
        "429": {description: The token has reached its limit.}
        "500": {description: Internal error.}
        "503": {description: "No quorum, or overloaded."}
    put:
      operationId: putKey
      tags: [keys]
      summary: Write a key
      description: |
        Stores the body with its `Content-Type` and `Content-Encoding`. The response is sent once the value is on the disks
        of a majority of the partition's replicas. Without `ttl` or `keepttl`, the key does not expire.
      parameters:
        - name: ttl
          in: query
          description: The key expires after this Go duration, 1ms to 87600h. It cannot be combined with keepttl.
          schema: {type: string, example: 30s}
        - name: keepttl
          in: query
          description: Keep the key's current TTL.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
        - $ref: "#/components/parameters/TimeoutMs"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Reservation"
      requestBody:
        description: The value, up to 1 MiB. `ringkv serve --max-value-bytes` can lower that.
        required: false
        content:
          application/octet-stream:
            example: hello
          "*/*":
            example: hello
      responses:
        "200":
          description: Replaced.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Ringkv-Partition: {$ref: "#/components/headers/Partition"}
            Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
        "201":
          description: Created.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Ringkv-Partition: {$ref: "#/components/headers/Partition"}
            Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "408": {$ref: "#/components/responses/RequestTimeout"}
        "409": {$ref: "#/components/responses/KeyInFlight"}
        "412": {$ref: "#/components/responses/ConditionFailedWrite"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "422": {$ref: "#/components/responses/KeyReused"}
        "429": {$ref: "#/components/responses/OverLimitWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}
    patch:
      operationId: patchKey
      tags: [keys]
      summary: Change members of a JSON object
      description: |
        Applies a JSON Merge Patch (RFC 7396) to the stored object atomically: `null` removes a member, an object is merged, and
        any other value replaces the member. It never creates the key. It needs the permissions `read` and `write`.

        Members that the patch does not name keep their bytes and their order, and new members go last. White space between tokens
        is dropped. The key keeps its TTL and its content type.

        An `Idempotency-Key` stores the responses 404, `not_json`, `replaces_array` and 413 too, unless the request itself was too large.
      parameters:
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
        - $ref: "#/components/parameters/TimeoutMs"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Reservation"
      requestBody:
        description: A JSON object in which no name occurs twice. Every `Content-Type` is accepted, except for other formats that contain `patch`.
        required: true
        content:
          application/merge-patch+json:
            schema: {type: object}
            example: {status: paid, hold: null}
      responses:
        "200":
          description: The new document.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Ringkv-Partition: {$ref: "#/components/headers/Partition"}
            Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
          content:
            application/json:
              schema: {type: object}
              example: {status: paid, total: 60}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404":
          description: The key does not exist, whatever the conditions are. Nothing was changed.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#not_found
                title: Key not found
                status: 404
                detail: "the key does not exist, and a patch does not create it: use PUT"
                code: not_found
                retryable: false
                outcome: aborted
        "408": {$ref: "#/components/responses/RequestTimeout"}
        "409":
          description: |
            `not_json`: the stored value is not a JSON object that can be patched; nothing was changed.
            `replaces_array`: the patch would replace an array by an object with only numeric names; nothing was changed. Since feature level 18.
            `protected`, `conflict`, `idempotency_in_flight` and `upgrade_pending`: as for PUT.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#not_json
                title: Value is not JSON
                status: 409
                detail: "the stored value is not JSON that can be patched: want valid UTF-8 without a byte order mark or a content encoding, at most 128 levels, no name twice, and an object for a patch"
                code: not_json
                retryable: false
                outcome: aborted
        "412": {$ref: "#/components/responses/ConditionFailedWrite"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "415":
          description: The body is another kind of patch, such as a JSON Patch (RFC 6902), or has a `Content-Encoding`. Nothing was changed.
          headers:
            Accept-Patch:
              description: The format that this route takes.
              schema: {type: string, const: application/merge-patch+json}
            Accept-Encoding:
              description: Only if the `Content-Encoding` is the reason.
              schema: {type: string, const: identity}
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#unsupported_media_type
                title: Unsupported media type
                status: 415
                detail: 'a JSON Patch (RFC 6902) is not supported: send a JSON Merge Patch (RFC 7396), such as {"status":"paid"}'
                code: unsupported_media_type
                retryable: false
                outcome: aborted
        "422": {$ref: "#/components/responses/KeyReused"}
        "429": {$ref: "#/components/responses/OverLimitWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}
    delete:
      operationId: deleteKey
      tags: [keys]
      summary: Delete a key
      parameters:
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/WriteIfMatch"
        - $ref: "#/components/parameters/WriteIfNoneMatch"
        - $ref: "#/components/parameters/TimeoutMs"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Reservation"
      responses:
        "204":
          description: The key does not exist now. `Ringkv-Existed` says whether it did before.
          headers:
            Ringkv-Partition: {$ref: "#/components/headers/Partition"}
            Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
            Ringkv-Existed: {$ref: "#/components/headers/Existed"}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/KeyInFlight"}
        "412": {$ref: "#/components/responses/ConditionFailedWrite"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "422": {$ref: "#/components/responses/KeyReused"}
        "429": {$ref: "#/components/responses/OverLimitWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/kv:
    parameters:
      - $ref: "#/components/parameters/TraceParent"
      - $ref: "#/components/parameters/ClientName"
    get:
      operationId: listKeys
      tags: [keys]
      summary: List keys
      description: |
        Returns the keys of all partitions in byte order. A page contains every write that was acknowledged before its
        request. Without `consistency=snapshot` even one page may show half of a transaction, and it may have few items, or
        none, and still have a `next_cursor`. A page ends early at about 4 MiB. A `prefix` with a complete `{tag}` asks only
        one partition.

        With `Accept: application/x-ndjson`, all matches are streamed, one item per line, up to `limit` if it is given. The
        last line is `{"end":true,"count":N}`. A stream without it is incomplete.
      parameters:
        - name: prefix
          in: query
          description: Only keys with this prefix.
          schema: {type: string, example: "user/"}
        - name: start
          in: query
          description: The first key, inclusive. It must begin with the prefix, or be a beginning of it, and must not be above `end`.
          schema: {type: string}
        - name: end
          in: query
          description: The end of the range, exclusive. It must begin with the prefix, or be an open end such as `~`.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of items in a page, or in a whole stream. Without it a page has up to 100, and a stream has all.
          schema: {type: integer, minimum: 1, maximum: 1000}
        - name: cursor
          in: query
          description: >-
            The `next_cursor` of the previous page. It contains the query. Parameters other than `limit` may be omitted, but
            not changed.
          schema: {type: string}
        - name: Ringkv-Long-Page
          in: header
          description: >-
            With `true` and a `cursor`, the page may have up to 8,000 items, whatever its `limit`. It has no effect with a `delimiter` or a
            `snapshot`, and neither has any other value.
          schema: {type: string, example: "true"}
        - name: keys_only
          in: query
          description: Omit the values, and return their sizes.
          schema: {type: boolean, default: false}
        - name: delimiter
          in: query
          description: >-
            Fold keys: of those that contain the delimiter behind `prefix`, only the beginning up to the first one is returned, once, in
            `prefixes`. Each counts as an item for `limit`. Not for streams.
          schema: {type: string, example: "/"}
        - name: reverse
          in: query
          description: Return the keys in descending order, beginning below `end`.
          schema: {type: boolean, default: false}
        - name: consistency
          in: query
          description: >-
            `snapshot` returns a page, or a whole stream, as of one point in time during the request. The page has a `next_cursor`
            only if it has reached `limit` or about 4 MiB. Each page is a separate snapshot. Writes in the range may be delayed by
            200 ms and 16 round trips between nodes, at most 2 s. A
            stream that stalls for 60 s is cut. Not with `delimiter`.
          schema: {type: string, enum: [linearizable, snapshot], default: linearizable}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: A page or a stream.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ListPage"}
              example:
                items:
                  - {key: user/1, value: Ada, version: 17}
                  - {key_b64: "dXNlci//", value_b64: "AP8=", version: 20, ttl_ms: 29500}
                next_cursor: AQAFdXNlci8AAAd1c2VyL_8AGZCx1Q
            application/x-ndjson:
              schema: {type: string}
              example: |
                {"key":"user/1","value":"Ada","version":17}
                {"end":true,"count":1}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409":
          description: >-
            `conflict`: faults, such as the loss of a node, prevented a snapshot within `timeout`; retry the request.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#conflict
                title: Conflict with other writers
                status: 409
                detail: "conflict: no consistent snapshot of the range was reached within the timeout"
                code: conflict
                retryable: true
        "413": {$ref: "#/components/responses/TooLarge"}
        "429":
          description: The node serves 16 streams with `consistency=snapshot` already, or the token has reached its limit.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#too_many_requests
                title: Too many requests
                status: 429
                detail: limit of 16 streams with consistency=snapshot on this node reached
                code: too_many_requests
                retryable: true
                limit: 16
                unit: streams with consistency=snapshot on this node
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/batch:
    parameters:
      - $ref: "#/components/parameters/TraceParent"
      - $ref: "#/components/parameters/ClientName"
    post:
      operationId: runBatch
      tags: [keys]
      summary: Get, put and delete many keys
      description: |
        Carries up to 1,024 requests for single keys, with 8 MiB of decoded keys and values. They are independent: each is
        linearizable by itself, needs its own permissions, has its own result, and has no order with the others. Gets beyond 8 MiB of
        values have the status 413.

        The body is decoded as strictly as that of a transaction. After any status but 200 and 500 nothing has happened. An
        `Idempotency-Key` is refused with 400: use a transaction.
      parameters:
        - name: Ringkv-Unconfirmed
          in: header
          description: >-
            With `true`, the node answers gets without confirming that it still leads their partitions. The values may be out of date,
            so compare their versions in a transaction. Any other value has no effect.
          schema: {type: string, example: "true"}
        - $ref: "#/components/parameters/TimeoutMs"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Batch"}
            example:
              ops:
                - {op: get, key: a}
                - {op: put, key: b, value: "1", ttl: 1m, if_version: 17}
                - {op: delete, key: c}
              timeout: 2s
          application/vnd.ringkv.batch:
            schema: {type: string, format: binary, description: "The binary form, which docs/writing-a-client.md specifies."}
      responses:
        "200":
          description: |
            The results, as `Accept` selects. In JSON they have the order of `ops`. With `application/x-ndjson` each is a line
            with its `index`, sent when it is known, and the last line is `{"end":true,"count":N}`. The outcome of a write
            without a line is unknown.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/BatchResults"}
              example:
                results:
                  - {status: 200, key: a, version: 4, value: hello, content_type: text/plain}
                  - {status: 412, key: b, code: condition_failed, detail: the key has version 18, retryable: false, outcome: aborted, version: 18}
                  - {status: 204, key: c, version: 9, existed: true}
            application/x-ndjson:
              schema: {type: string}
              example: |
                {"index":1,"status":201,"key":"b","version":18}
                {"index":0,"status":404,"key":"a","code":"not_found","detail":"key not found","retryable":false}
                {"end":true,"count":2}
            application/vnd.ringkv.batch:
              schema: {type: string, format: binary}
              example: "\0\0\0\0"
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "408": {$ref: "#/components/responses/RequestTimeout"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "429": {$ref: "#/components/responses/OverLimitWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}

  /v1/batch/txn:
    parameters:
      - $ref: "#/components/parameters/TraceParent"
      - $ref: "#/components/parameters/ClientName"
    post:
      operationId: runTxnBatch
      tags: [transactions]
      summary: Run many independent transactions
      description: |
        Carries up to 256 requests to `POST /v1/txn` in a body of up to 1 MiB. They run concurrently, in no order. Each has its own
        permissions, timeout, idempotency key and outcome. One that has begun continues if the client disconnects.

        An invalid `txn` fails alone, unless it is not valid JSON. An invalid `idempotency_key` or an unknown field beside `txn` fails
        the whole batch. After any status but 200 and 500 nothing has happened. A node that lacks the memory for the batch answers 503
        at once. The header `Idempotency-Key` is refused with 400.
      parameters:
        - $ref: "#/components/parameters/TimeoutMs"
        - name: Priority
          in: header
          description: As for `POST /v1/txn`.
          schema: {type: string, example: u=7}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TxnBatch"}
            example:
              txns:
                - {txn: {then: [{op: add, key: a, by: 1}]}, idempotency_key: visit-9}
                - {txn: {then: [{op: get, key: b}]}}
      responses:
        "200":
          description: |
            A line for each transaction, sent when its result is known. It has the `index` in `txns`, and the `status` and `body` that
            the single request would have got. `replayed` stands for the header `Idempotency-Replayed`, and `retry_after` for
            `Retry-After`. The last line is `{"end":true,"count":N}`. The outcome of a transaction without a line is unknown.
          content:
            application/x-ndjson:
              schema: {type: string}
              example: |
                {"index":1,"status":200,"body":{"txn":"04g2o0r1c6tq3v5h8k9n","committed":true,"branch":"then","results":[{"key":"b","exists":false}],"protocol":"1pc","partitions":[88],"attempts":1}}
                {"index":0,"status":200,"replayed":true,"body":{"txn":"04g2o0r1c6tq3v5h8k9m","committed":true,"branch":"then","results":[{"key":"a","value":"1","version":4}],"protocol":"1pc","partitions":[12],"attempts":1}}
                {"end":true,"count":2}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "408": {$ref: "#/components/responses/RequestTimeout"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}

  /v1/txn:
    parameters:
      - $ref: "#/components/parameters/TraceParent"
      - $ref: "#/components/parameters/ClientName"
    post:
      operationId: runTxn
      tags: [transactions]
      summary: Run a transaction
      description: |
        Runs an atomic, strictly serializable transaction on any keys. If all conditions hold, the operations of `then` run,
        otherwise those of `else`, if there is one. They run in order; each sees the effects of those before it.

        The body is decoded strictly. Unknown, repeated or wrongly cased members, trailing data, lone surrogates and wrong
        types return 400, and `where` is a JSON pointer to the error. Limits: 1,024 conditions and operations in both
        branches together, 16 ranges and 128 appends among them, 8 MiB of decoded keys and values, and a body of about 50 MiB.

        The condition `count` and the operations `list` and `delete` take a range: a `prefix` with a complete `{tag}`,
        optionally narrowed by `start` and `end`. A range cannot follow an operation of its branch that writes in it.
        `count` and `list` need the permission `read` for the whole range, and `delete` also `write`.

        `append` adds an entry to a journal: a counter `KEY`, and its entries `KEY/` + 19 digits, numbered from 1 without gaps in
        the order of commits. `patch`, `add` with `field`, and conditions with `field` change
        or test members of a JSON value. Each of them, and each included key, counts the whole stored value towards the 8 MiB
        that a transaction may read in a partition. `append`, `patch` and `add` need the permissions `read` and `write`, and
        `include` needs `read`. For `append`, the permission `append` is enough.

        From feature level 18, the counters of journals and the keys of consumer groups are protected by their content types. Only
        appends and `managed` writes create or change them. The first append gives a journal a random ID, which is in the content type
        of its counter: `application/vnd.ringkv.journal;id=ID`.

        A transaction that has begun continues if its client disconnects. To learn the outcome, send an
        `Idempotency-Key`, and then the same request again; or request `status_url`, if the error contains one.
      parameters:
        - $ref: "#/components/parameters/TimeoutMs"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Reservation"
        - name: Priority
          in: header
          description: |
            As in RFC 9218. `u=7` marks bulk work, which gets `Ringkv-Other-Clients`; other values change nothing.
          schema: {type: string, example: u=7}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Txn"}
            example:
              if:
                - {key: acct/1, version: 17}
                - {key: tx/9, exists: false}
                - {key: sku/7, value: red}
                - {lock: ledger, token: 42}
              then:
                - {op: add, key: acct/1, by: -100, min: 0}
                - {op: add, key: acct/2, by: 100}
                - {op: put, key: tx/9, value: paid, ttl: 24h}
                - {op: get, key: acct/2}
                - {op: delete, key: hold/9}
              else:
                - {op: get, key: acct/1}
              protocol: auto
              timeout: 2s
      responses:
        "200":
          description: The transaction is committed.
          headers:
            Ringkv-Other-Clients: {$ref: "#/components/headers/OtherClients"}
            Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TxnResult"}
              example:
                txn: 04g2o0r1c6tq3v5h8k9m
                committed: true
                branch: then
                results:
                  - {key: acct/1, value: "0", version: 18}
                  - {key: acct/2, value: "350", version: 41}
                  - {key: tx/9, version: 19}
                  - {key: acct/2, value: "350", version: 41}
                  - {key: hold/9, exists: false}
                protocol: auto
                partitions: [12, 88]
                attempts: 1
        "400": {$ref: "#/components/responses/InvalidTxn"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "408": {$ref: "#/components/responses/RequestTimeout"}
        "409": {$ref: "#/components/responses/KeyInFlight"}
        "412":
          description: A condition is false and there is no `else`, or an operation failed. Nothing was changed.
          headers:
            Ringkv-Other-Clients: {$ref: "#/components/headers/OtherClients"}
            Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#condition_failed
                title: Condition failed
                status: 412
                detail: '/if/0: the condition on key "acct/1" does not hold; it has version 18 (and 1 more)'
                code: condition_failed
                retryable: false
                outcome: aborted
                txn: 04g2o0r1c6tq3v5h8k9m
                status_url: /v1/txn/04g2o0r1c6tq3v5h8k9m
                failed:
                  - {in: if, index: 0, key: acct/1, version: 18}
                  - {in: if, index: 3, lock: ledger, token: 43}
        "413":
          description: A limit is exceeded. Nothing was changed.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#too_large
                title: Over a limit
                status: 413
                detail: transaction of 1025 conditions and operations is larger than 1024 conditions and operations
                code: too_large
                retryable: false
                outcome: aborted
                where: transaction
                limit: 1024
                actual: 1025
                unit: conditions and operations
        "422": {$ref: "#/components/responses/KeyReused"}
        "429": {$ref: "#/components/responses/OverLimitWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504":
          description: The transaction may be committed, or may commit later. Request `status_url` for its status.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#unknown_outcome
                title: The outcome is not known
                status: 504
                detail: the outcome of the transaction is not known. Ask /v1/txn/04g2o0r1c6tq3v5h8k9m for the outcome before you send it again
                code: unknown_outcome
                retryable: false
                outcome: unknown
                txn: 04g2o0r1c6tq3v5h8k9m
                status_url: /v1/txn/04g2o0r1c6tq3v5h8k9m
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/txn/{id}:
    parameters:
      - name: id
        in: path
        required: true
        description: The `txn` of a response.
        schema: {type: string}
        example: 04g2o0r1c6tq3v5h8k9m
    get:
      operationId: getTxn
      tags: [transactions]
      summary: Read the status of a transaction
      description: |
        The status is available for at least 15 minutes after the end of the transaction, except for read-only ones. If the
        transaction's coordinator has died, this request completes it.
      responses:
        "200":
          description: |
            `committed`; `aborted`: it has no effect and will have none, which includes a 412; `pending`: undecided, request the
            status again.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TxnStatus"}
              example: {txn: 04g2o0r1c6tq3v5h8k9m, status: committed}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404":
          description: The id does not exist, belongs to a read-only transaction, or is too old.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#txn_not_found
                title: Transaction not found
                status: 404
                detail: no such transaction
                code: txn_not_found
                retryable: false
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headTxn
      tags: [transactions]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "404": {description: No such transaction.}
        "500": {description: Internal error.}
        "503": {description: No quorum.}

  /v1/reservations:
    post:
      operationId: reserve
      tags: [transactions]
      summary: Reserve keys, so that a transaction that has lost wins its next run
      description: |
        Waits until the earlier reservations of these keys have ended, for at most `timeout` and 10 s. From then on, other writes of the
        keys wait, until a write names the reservation in `Ringkv-Reservation`, or until it is deleted or expires. A reservation is no
        lock: the write still needs its conditions. Only keys that the token may both read and write are reserved.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ReservationRequest"}
            example: {keys: [{key: stock/7}, {prefix: "{jobs}/"}]}
      responses:
        "200":
          description: |
            Without `id`, the node has given no reservation: the time is over, the node is busy or stops, or the cluster is below feature
            level 18. Go on without one.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Reservation"}
              example: {id: gICAgICAgICAAQEA, items: [{key: stock/7, value: "12", version: 17}]}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}

  /v1/reservations/{id}:
    parameters:
      - name: id
        in: path
        required: true
        description: The `id` of a reservation.
        schema: {type: string}
        example: gICAgICAgICAAQEA
    delete:
      operationId: endReservation
      tags: [transactions]
      summary: End a reservation without a write
      responses:
        "204": {description: "The reservation has ended, now or before."}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}

  /v1/locks/{name}:
    parameters:
      - $ref: "#/components/parameters/TraceParent"
      - $ref: "#/components/parameters/ClientName"
      - name: name
        in: path
        required: true
        description: |
          1 to 1,024 bytes of any value, percent-encoded like a key. Locks and keys have separate namespaces.
        schema: {type: string, minLength: 1}
        example: ledger
    get:
      operationId: getLock
      tags: [locks]
      summary: Read the holder of a lock
      responses:
        "200":
          description: The lock is held.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Lock"}
              example: {name: ledger, owner: worker-7, token: 42, ttl_ms: 21034, waiters: 2}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404":
          description: The lock is free.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#lock_not_found
                title: Lock not held
                status: 404
                detail: nobody holds the lock
                code: lock_not_found
                retryable: false
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/OverLimit"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headLock
      tags: [locks]
      summary: As GET, without the body
      responses:
        "200": {description: The lock is held.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "404": {description: The lock is free.}
        "413": {description: The name is too long.}
        "429": {description: The token has reached its limit.}
        "500": {description: Internal error.}
        "503": {description: "No quorum, or overloaded."}
    post:
      operationId: acquireLock
      tags: [locks]
      summary: Acquire a lock
      description: |
        Locks are not re-entrant. Waiting requests get the lock in order of arrival in the whole cluster. A client that
        disconnects loses its place. The TTL starts when the lock is granted, before the response arrives: renew the lock
        soon after a long wait.

        A client that closes its sending direction counts as disconnected. If the lock was just granted, it is released, and the
        status is 503. A wait ends with 401 within 5 s after its access token was revoked or has expired. With an
        `Idempotency-Key` the status may be 504 instead: the request leaves the queue 5 s later, and its lock is released then.

        With an `Idempotency-Key`, the same request returns the same lock as long as it is held, with the time that is left. Once it
        was released or lost, the status is 410: take a new key to acquire it again. A 423 is not stored. If a request with the key
        is still waiting, the later one takes its place, and the earlier one gets 409.
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
        - name: Ringkv-Heartbeat
          in: header
          description: With `true`, a request that has waited for 5 s gets status 202, so that no proxy cuts it as idle.
          schema: {type: string, enum: ["true"]}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/LockRequest"}
            example: {owner: worker-7, ttl: 30s, wait: 10s}
      responses:
        "201":
          description: The lock is acquired.
          headers:
            Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Lock"}
              example: {name: ledger, owner: worker-7, token: 42, ttl_ms: 30000}
        "202":
          description: |
            Only with `Ringkv-Heartbeat`: the request waits, and gets a line feed every 5 s. The body ends with the lock, or with the
            problem of another response, which has its `status`. If it ends with neither, the outcome is unknown.
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: "#/components/schemas/Lock"
                  - $ref: "#/components/schemas/Problem"
              example: {name: ledger, owner: worker-7, token: 42, ttl_ms: 30000}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "408": {$ref: "#/components/responses/RequestTimeout"}
        "409": {$ref: "#/components/responses/KeyInFlight"}
        "410":
          description: The lock was acquired with this idempotency key before, and has been released or lost since.
          headers:
            Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#lock_lost
                title: Lock lost
                status: 410
                detail: the lock was acquired with this Idempotency-Key before, and has been released or lost since; take a new key to acquire it again
                code: lock_lost
                retryable: false
                outcome: aborted
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "422": {$ref: "#/components/responses/KeyReused"}
        "423":
          description: Another holder kept the lock during `wait`.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#lock_held
                title: Lock held
                status: 423
                detail: the lock is held by "worker-3" and expires in 12500 ms unless it is renewed
                code: lock_held
                retryable: true
                outcome: aborted
                holder: {owner: worker-3, ttl_ms: 12500}
        "429": {$ref: "#/components/responses/OverLimitWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}
    put:
      operationId: renewLock
      tags: [locks]
      summary: Renew a lock
      parameters:
        - $ref: "#/components/parameters/Token"
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/LockRenewal"}
            example: {ttl: 30s}
      responses:
        "200":
          description: The TTL starts again.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Lock"}
              example: {name: ledger, owner: worker-7, token: 42, ttl_ms: 30000}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "408": {$ref: "#/components/responses/RequestTimeout"}
        "410":
          description: The lock is not held with this token, or no longer.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#lock_lost
                title: Lock lost
                status: 410
                detail: the lock is not held under this token. Stop the work that it protects
                code: lock_lost
                retryable: false
                outcome: aborted
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
    delete:
      operationId: releaseLock
      tags: [locks]
      summary: Release a lock
      parameters:
        - $ref: "#/components/parameters/Token"
      responses:
        "204": {description: The lock is released.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "410":
          description: The lock is not held with this token, for example because it was released before.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#lock_lost
                title: Lock lost
                status: 410
                detail: the lock is not held under this token. Stop the work that it protects
                code: lock_lost
                retryable: false
                outcome: aborted
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/watch:
    get:
      operationId: watch
      tags: [watch]
      summary: Watch a key, or the keys with a prefix
      description: |
        Returns a stream of server-sent events. The first event is `ready` with a cursor: the stream contains every change
        committed after it. `put`, `delete` and `expire` follow, one event for each changed key. The versions of one key
        ascend. Keys in different partitions have no order. No change is omitted or repeated, even if the client continues
        a stream several times.

        The `id` of every event is a cursor. To continue on any node, send the last one as `Last-Event-ID`; `EventSource` does
        this by itself, but closes permanently after an error response such as 503. At least every 10 s the stream has a comment
        and an `id` without an event, so that the cursor stays recent while nothing changes. A node stores up to 128 MiB of
        changes. An idle node shrinks them to the size of its data, but not below 32 MiB. A vacuum drops all earlier changes.
        Older cursors return 410.

        A client that reads too slowly gets `lagged` with a cursor from which it can continue, and the stream ends. The stream
        also ends when the node stops, or is cut off from the watched partitions for 5 s. Continue at another node then.

        With `initial=true` the state comes before `ready`. First comes `reset` with an empty `id`: the client empties its copy.
        Then come `put`, `delete` and `expire` without ids, to be applied in their order. A key may recur, even with an older
        version, and `reset` may come again. At `ready` the copy is exactly the state at that cursor.
      parameters:
        - name: prefix
          in: query
          description: Up to 1,024 bytes. The default is all keys.
          schema: {type: string}
          example: acct/
        - name: key
          in: query
          description: In place of `prefix`, exactly one key of 1 to 1,024 bytes. Only its partition must be available.
          schema: {type: string}
        - name: initial
          in: query
          description: >-
            Begin with the current state. With `Last-Event-ID` the state comes only if that cursor is too old, in place of a 410.
            Not with `cursor`.
          schema: {type: boolean, default: false}
        - name: cursor
          in: query
          description: >-
            A cursor from a watch of the same prefix or key. Without it and without `Last-Event-ID`, the watch starts with the next change.
            A reloaded page needs it, because it cannot send the header.
          schema: {type: string}
        - name: Last-Event-ID
          in: header
          description: As `cursor`. If both are there, this one counts, because an `EventSource` repeats the query when it reconnects.
          schema: {type: string}
      responses:
        "200":
          description: |
            The data of `ready` and `lagged` is a WatchPosition. The data of `put`, `delete` and `expire` is a WatchChange.
            The data of `reset` is an empty object.
          headers:
            Cache-Control: {schema: {const: no-store}}
          content:
            text/event-stream:
              schema: {type: string}
              example: |
                event: ready
                data: {"cursor":"AR3cBQ"}
                id: AR3cBQ

                event: put
                data: {"key":"acct/1","value":"100","version":17}
                id: AR3cBg

                event: delete
                data: {"key":"acct/2","version":18,"txn":"0a8g3"}
                id: AR3cBw

        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410":
          description: The changes since the cursor are no longer stored.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#cursor_too_old
                title: Cursor too old
                status: 410
                detail: "the cursor is too old: the changes since then are no longer stored; start a new watch with initial=true"
                code: cursor_too_old
                retryable: false
        "413": {$ref: "#/components/responses/TooLarge"}
        "429":
          description: The node has too many watches, or too many that read old changes.
          headers:
            Retry-After: {schema: {type: integer}, description: Seconds.}
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#too_many_requests
                title: Too many requests
                status: 429
                detail: limit of 10000 watches on this node reached
                code: too_many_requests
                retryable: true
                limit: 10000
                unit: watches on this node
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v1/cluster:
    get:
      operationId: getCluster
      tags: [cluster]
      summary: Read the members of the cluster
      responses:
        "200":
          description: The state as this node knows it.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cluster"}
              example:
                cluster_id: 6f1f4b1e-6a5d-4a57-9b1e-3c1f0f6f2a10
                epoch: 12
                partitions: 64
                replication: 3
                nodes:
                  - id: "1"
                    name: n1
                    state: active
                    alive: true
                    http: 127.0.0.1:8081
                    zone: a
                    weight: 1
                    replicas: 64
                    leaders: 21
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headCluster
      tags: [cluster]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "500": {description: Internal error.}
        "503": {description: No quorum.}

  /v1/cluster/health:
    get:
      operationId: getClusterHealth
      tags: [cluster]
      summary: Say what is wrong, and what to do
      description: |
        The node asks all others and judges their answers. Without a problem, `summary` is "All is well." Sentences may change,
        codes do not.
      responses:
        "200":
          description: The worst problem first.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Health"}
              example:
                state: warning
                summary: n3 is down. All keys are available and no data is lost.
                effect: "Its replicas are being rebuilt on other nodes: 21 are to come, about 3 minutes left."
                problems:
                  - code: node_down
                    state: warning
                    subject: n3
                    since: "2026-03-01T03:04:12Z"
                    summary: n3 is down. All keys are available and no data is lost.
                    effect: "Its replicas are being rebuilt on other nodes: 21 are to come, about 3 minutes left."
                    steps:
                      - text: Don't stop another node yet. 21 partitions have only 2 replicas left and need all of them.
                      - {text: "If it won't come back, remove it.", action: remove n3}
                checks:
                  - {code: replicas, state: warning, summary: 171 of 192}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headClusterHealth
      tags: [cluster]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "500": {description: Internal error.}
        "503": {description: No quorum.}

  /v1/cluster/stats:
    get:
      operationId: getClusterStats
      tags: [cluster]
      summary: Read the load of all nodes in the last minutes
      parameters:
        - name: minutes
          in: query
          schema: {type: integer, minimum: 1, maximum: 60, default: 15}
      responses:
        "200":
          description: |
            One value for each step, the oldest first, null where none is known. Percentiles of all nodes come from summed
            histograms. A node that did not answer has `answers` false and no figures.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Stats"}
              example:
                step_ms: 10000
                end: "2026-03-01T03:04:10Z"
                nodes:
                  - name: n1
                    answers: true
                    requests: [null, 36210]
                    errors: [null, 0]
                    p50_ms: [null, 0.9]
                    p99_ms: [null, 8.4]
                    fsync_p99_ms: [null, 2.6]
                    disk_free_bytes: 61000000000
                    data_bytes: 13100000000
                  - {name: n2, answers: false}
                all:
                  requests: [null, 36210]
                  errors: [null, 0]
                  p50_ms: [null, 0.9]
                  p99_ms: [null, 8.4]
                  fsync_p99_ms: [null, 2.6]
                  disk_free_bytes: 61000000000
                  data_bytes: 13100000000
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headClusterStats
      tags: [cluster]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "500": {description: Internal error.}
        "503": {description: No quorum.}

  /v1/cluster/hot:
    get:
      operationId: getHotSpots
      tags: [cluster]
      summary: Find what is busy, large or stuck
      description: Of keys and locks it names only those that the caller may read.
      responses:
        "200":
          description: The load is that of the last 10 seconds.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Hot"}
              example:
                partitions:
                  - {id: 0, requests_per_second: 310.5, keys: 41000, bytes: 13100000}
                keys:
                  - {key: acct/fees, requests_per_second: 120, conflicts_per_minute: 212, wait_p99_ms: 48}
                locks:
                  - {name: nightly, owner: worker-7, ttl_ms: 21000, waiting: 2}
                transactions: []
                clients:
                  - {name: crawler, share: 0.82, requests_per_second: 40, keys_per_second: 40000, bytes_per_second: 880000, work_per_second: 950}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headHotSpots
      tags: [cluster]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "500": {description: Internal error.}
        "503": {description: No quorum.}

  /v1/indexes:
    get:
      operationId: listIndexes
      tags: [indexes]
      summary: List the indexes with their progress
      description: |
        A token gets the indexes that it may query. One with the permission `admin` or `monitor` gets all. The node asks each running
        node for its progress.
      responses:
        "200":
          description: The indexes, ordered by name.
          content:
            application/json:
              schema:
                type: object
                required: [indexes]
                properties:
                  indexes:
                    type: array
                    items: {$ref: "#/components/schemas/IndexStatus"}
              example:
                indexes:
                  - {name: due, prefix: orders/, fields: [{field: /due, type: time}], bytes: 8400000, building: {n3: 40}, misfits: 0}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/UpgradePending"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v1/indexes/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The name of the index.
        schema: {type: string, pattern: "^[A-Za-z][A-Za-z0-9._-]{0,63}$"}
    put:
      operationId: createIndex
      tags: [indexes]
      summary: Create an index
      description: |
        It needs the permission `admin`, and is safe to retry. It returns once the definition is stored, and each node then builds its
        entries. The index is ready when `building` in `GET /v1/indexes` is empty.

        A cluster has at most 64 indexes, and at most 8 may cover one key. A create beyond that gets 400. After a drop, a create of the
        same name gets 503 until all running nodes have noticed the drop. A suspended cluster and a standby answer 503.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Index"}
            example: {prefix: orders/, fields: [{field: /seller}, {field: /created, type: time}]}
      responses:
        "200":
          description: An index with this definition exists already.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Index"}
              example: {name: orders-by-seller, prefix: orders/, fields: [{field: /seller, type: text}, {field: /created, type: time}]}
        "201":
          description: The index is created.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Index"}
              example: {name: orders-by-seller, prefix: orders/, fields: [{field: /seller, type: text}, {field: /created, type: time}]}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409":
          description: "`index_exists`: the name belongs to another definition."
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#index_exists
                title: Index exists
                status: 409
                detail: 'an index with this name has another definition: due has the prefix "orders/" and the fields [/due:time]; choose another name, or drop that index first'
                code: index_exists
                retryable: false
                outcome: aborted
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}
    delete:
      operationId: dropIndex
      tags: [indexes]
      summary: Drop an index
      description: It needs the permission `admin`, takes effect within 5 s, and deletes no record. A suspended cluster and a standby answer 503.
      responses:
        "204": {description: "The index is dropped, or there was none."}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/UpgradePendingWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}
  /v1/indexes/{name}/query:
    parameters:
      - name: name
        in: path
        required: true
        description: The name of the index.
        schema: {type: string, pattern: "^[A-Za-z][A-Za-z0-9._-]{0,63}$"}
    post:
      operationId: queryIndex
      tags: [indexes]
      summary: Read a page of records in the order of an index
      description: |
        The token needs `read` for the whole prefix of the index. The query changes nothing. It is a POST so that the values of fields
        stay out of URLs and logs. Cursors contain such values too.

        A page reflects every write that was acknowledged before its request. Like a listing, it may show half of a concurrent
        transaction. A matching record whose indexed fields stay unchanged appears exactly once over all pages. A page may be short or
        empty: only a missing `next_cursor` marks the end.

        The query first waits for the transactions that are prepared below the prefix. If it waits in vain, it gets 503 `overloaded`,
        and `detail` names the transaction. While the leader of a partition lacks the index, it gets 503 `index_building`.
      parameters:
        - $ref: "#/components/parameters/TimeoutMs"
      requestBody:
        content:
          application/json:
            schema: {$ref: "#/components/schemas/IndexQuery"}
            example: {equal: [s7], start: "2027-01-01T00:00:00Z", limit: 50}
      responses:
        "200":
          description: A page.
          headers:
            Ringkv-Index:
              description: An opaque value that tells this index from earlier and later ones with the same name.
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/QueryPage"}
              example:
                items: [{key: orders/17, value: '{"seller":"s7","created":"2027-01-02T09:30:00Z"}', version: 4}]
                prefix: orders/
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/IndexNotFound"}
        "409": {$ref: "#/components/responses/Misfits"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/OverLimit"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v1/list:
    post:
      operationId: filterKeys
      tags: [indexes]
      summary: List the records that pass a filter
      description: |
        This is `GET /v1/kv` with a filter. It is a POST so that the values of fields stay out of URLs and logs, and changes nothing.
        A filtered page examines at most 16,384 records on each node, so it may be short or empty.

        A stream has the misfits in its end line. With `"on_misfits":"fail"`, a stream that has begun is broken off at the first misfit.
      requestBody:
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ListRequest"}
            example: {prefix: orders/, where: [{field: /state, in: [paid, sent]}]}
      responses:
        "200":
          description: "A page, or with `Accept: application/x-ndjson` a stream."
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ListPage"}
              example:
                items: [{key: orders/17, value: '{"state":"paid"}', version: 4}]
            application/x-ndjson:
              schema: {type: string}
              example: |
                {"key":"orders/17","value":"{\"state\":\"paid\"}","version":4}
                {"end":true,"count":1}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Misfits"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/OverLimit"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v1/totals:
    post:
      operationId: computeTotals
      tags: [indexes]
      summary: Count and sum records
      description: |
        The token needs `read` for all selected keys, or for the whole prefix of the index. The request changes nothing. All groups are
        true at one point in time during the request, and sums never round. The result is complete, or an error.

        A total with more than 10,000 groups, or 4 MiB of them, gets 413. A node computes four totals at once. One that has no turn until
        its timeout gets 503 `overloaded`, and one that does not finish gets 503 `unavailable`.
      parameters:
        - $ref: "#/components/parameters/TimeoutMs"
      requestBody:
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TotalsRequest"}
            example: {prefix: ship/, where: [{field: /state, in: [delivered]}], group_by: [{field: /carrier}], of: [{field: /price}]}
      responses:
        "200":
          description: The groups.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Totals"}
              example:
                groups: [{by: [dhl], count: 3, of: [{count: 2, sum: 100.1, min: -19.9, max: 120}]}]
                scanned: 9
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/IndexNotFound"}
        "409": {$ref: "#/components/responses/Misfits"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/OverLimit"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v1/consumer-groups:
    get:
      operationId: listGroups
      tags: [cluster]
      summary: List the consumer groups
      description: |
        The list has each group whose positions, journals or effects overlap a prefix of the token, even if it has no workers. The
        permissions `admin` and `monitor` show all groups. The list is complete, or the request fails: with 503 if a partition does not
        answer, and with 409 `not_json` if a definition cannot be parsed. It needs feature level 18.

        Its cost depends on the number of groups. But a node that is still building its index reads all its keys, so the request has no
        time limit.
      responses:
        "200":
          description: The groups, ordered by their positions.
          content:
            application/json:
              schema:
                type: object
                required: [groups]
                properties:
                  groups:
                    type: array
                    items: {$ref: "#/components/schemas/ConsumerGroup"}
              example:
                groups:
                  - {positions: points/at/, journals: ledger/, effects: [points/sum/], id: 5f0c2a9e7b1d4c63, state: active, version: 12}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/UpgradePending"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    put:
      operationId: reportGroup
      tags: [cluster]
      summary: Report how far a consumer group is behind
      description: |
        One worker reports for its group, every few seconds. The lag grows by the wall clock until the next report. Health warns
        `group_behind` beyond `max_lag_ms`, and `group_stopped` while `stopped` is above 0. From feature level 18, a group that
        has never reported counts as silent, with a `max_lag_ms` of five minutes. The last report of a group that does not exist is deleted.

        With more than 256 groups, the cluster drops some of the reports that change nothing. A suspended cluster and a standby answer
        503. Unknown members are ignored.
      parameters:
        - $ref: "#/components/parameters/GroupPositions"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [max_lag_ms]
              properties:
                lag_ms: {type: integer, minimum: 0, description: The longest time for which an entry has waited since a worker saw it.}
                max_lag_ms: {type: integer, minimum: 1}
                workers: {type: integer, minimum: 0}
                failing: {type: integer, minimum: 0, description: "Journals whose next entry is retried, or takes long."}
                stopped: {type: integer, minimum: 0, description: Journals that need an operator.}
                phase:
                  type: string
                  description: >-
                    Without it, the report replaces the last one. With `catching_up`, it does not lower the lag. With `scanning` or
                    another value, it lowers neither the lag nor a count.
            example: {lag_ms: 1200, max_lag_ms: 60000, workers: 2, failing: 0, stopped: 0}
      responses:
        "204": {description: The report is stored.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/UpgradePendingWrite"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}
    delete:
      operationId: forgetGroup
      tags: [cluster]
      summary: Delete the report of a consumer group
      description: |
        `ringkv group delete` calls it last. No key is deleted, and a group that still exists gets another report within a minute or two.
      parameters:
        - $ref: "#/components/parameters/GroupPositions"
      responses:
        "204": {description: The report is deleted.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404":
          description: "`not_found`: the cluster has no report of that group."
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#not_found
                title: Key not found
                status: 404
                detail: "the cluster has no report of the consumer group old/at/"
                code: not_found
                retryable: false
                outcome: aborted
        "409": {$ref: "#/components/responses/UpgradePendingWrite"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/plan:
    post:
      operationId: planChange
      tags: [cluster]
      summary: See what a change of the nodes or replicas would move
      description: |
        Nothing changes. The placement is the one that the real change leads to, and what can't be done has the same answer as the real
        request. `seconds` is the minimum time that the raft snapshots take with `--copy-bytes-per-second`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/PlanRequest"}
            example:
              add:
                - {name: n4, zone: a}
              drain: [n2]
      responses:
        "200":
          description: The plan.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Plan"}
              example:
                moves:
                  - {partition: 3, from: n2, to: n4}
                leaders: [n1]
                replicas_moved: 1
                least_possible: 1
                bytes: 13100000
                seconds: 0.4
                nodes:
                  - {name: n4, replicas: 1, leaders: 0}
                warnings: []
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404": {$ref: "#/components/responses/NodeNotFound"}
        "409": {$ref: "#/components/responses/LastNode"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}

  /v1/cluster/moves:
    get:
      operationId: getMoves
      tags: [cluster]
      summary: List partitions that are moving
      description: |
        Lists the partitions whose replicas are not on the nodes of their placement yet: after a node has joined, while one is
        drained, or after one was down for too long. The list is empty when all partitions are in place.
      responses:
        "200":
          description: Ordered by partition.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Moves"}
              example:
                moves:
                  - {partition: 12, from: [n1, n2, n3, n4], to: [n1, n3, n4]}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headMoves
      tags: [cluster]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "500": {description: Internal error.}
        "503": {description: No quorum.}

  /v1/admin/nodes/{id}/drain:
    parameters:
      - {name: id, in: path, required: true, description: "The `id` or the `name` in `GET /v1/cluster`. An id comes before a name that is a number.", schema: {type: string, example: "4"}}
    post:
      operationId: drainNode
      tags: [cluster]
      summary: Drain a node
      description: |
        Moves all replicas off the node. The response is immediate; `GET /v1/cluster/moves` lists what is left to do. The node
        stays a member and continues to answer requests. The request can be retried.
      responses:
        "200": {$ref: "#/components/responses/NodeNow"}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404": {$ref: "#/components/responses/NodeNotFound"}
        "409": {$ref: "#/components/responses/LastNode"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
    delete:
      operationId: refillNode
      tags: [cluster]
      summary: Cancel the drain or removal of a node
      description: The node gets replicas again. This fails once the node has left the cluster. The request can be retried.
      responses:
        "200": {$ref: "#/components/responses/NodeNow"}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404": {$ref: "#/components/responses/NodeNotFound"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/nodes/{id}/remove:
    parameters:
      - {name: id, in: path, required: true, description: "The `id` or the `name` in `GET /v1/cluster`. An id comes before a name that is a number.", schema: {type: string, example: "4"}}
    post:
      operationId: removeNode
      tags: [cluster]
      summary: Remove a node
      description: |
        Drains the node. When it has no replicas left, its process exits, and its state permanently becomes `left`. A dead node
        leaves when other nodes have replaced its replicas. The response is immediate. The request can be retried.
      responses:
        "200": {$ref: "#/components/responses/NodeNow"}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404": {$ref: "#/components/responses/NodeNotFound"}
        "409": {$ref: "#/components/responses/LastNode"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/replicas:
    put:
      operationId: setReplicas
      tags: [cluster]
      summary: Change the number of replicas
      description: |
        Changes the number of replicas of every partition while the cluster serves. The response comes once the change is recorded;
        `GET /v1/cluster/moves` lists what is left to do, and `replication` of `GET /v1/cluster` is the number. Asking for the present
        number succeeds and changes nothing, so the request can be retried.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Replication"}
            example: {replicas: 5}
      responses:
        "200":
          description: The change is recorded.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Replication"}
              example: {replicas: 5}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409":
          description: >-
            `replicas_refused`: too few nodes, nodes that are down or lack disk space, or damaged replicas. `change_under_way`: the number
            cannot rise while replicas move. `detail` names the remedy.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#replicas_refused
                title: Number of replicas not changed
                status: 409
                detail: "the number of replicas cannot be changed now: 5 replicas need 5 nodes that take data, and the cluster has 3. Start 2 more with --join"
                code: replicas_refused
                retryable: false
                outcome: aborted
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/regroup:
    post:
      operationId: regroup
      tags: [cluster]
      summary: Move replicas so that each node has few peers
      description: |
        Places the followers of each partition on the neighbors of its leader, while the cluster serves. The request has no body. The
        response comes once the change is recorded; `GET /v1/cluster/moves` lists what is left to do. If neither the peers nor the
        dangerous pairs would fall by a fifth, nothing changes and `moves` is empty. So the request can be retried.
      responses:
        "200":
          description: What the regroup moves and gains.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Plan"}
              example:
                moves: [{partition: 0, from: n3, to: n4}]
                leaders: [n1]
                replicas_moved: 1
                least_possible: 0
                bytes: 1048576
                nodes: [{name: n1, replicas: 1, leaders: 1}]
                warnings: []
                before: {peers: 8, pairs: 36, dangerous_pairs: 36}
                after: {peers: 2, pairs: 36, dangerous_pairs: 18}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409":
          description: >-
            `regroup_refused`: nodes are down, drained or leaving, replicas are damaged, or a disk might fill. `change_under_way`:
            replicas are still moving. `detail` names the remedy.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#regroup_refused
                title: Cluster not regrouped
                status: 409
                detail: "the cluster cannot be regrouped now: nodes are down or do not answer: n3. Start them, or remove those that won't come back"
                code: regroup_refused
                retryable: false
                outcome: aborted
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/vacuum:
    get:
      operationId: listVacuums
      tags: [cluster]
      summary: Show the recent vacuums
      description: |
        Lists the last vacuum and the last completed one, both with `now` and without, unless a later one covers them. The oldest is first.
        A vacuum is done when the list has a completed one with the same or a higher `number`, and without `now` unless it had that
        itself. A node that lags may not know the newest one yet.
      responses:
        "200":
          description: The vacuums.
          content:
            application/json:
              schema:
                type: object
                required: [vacuums]
                properties:
                  vacuums: {type: array, items: {$ref: "#/components/schemas/Vacuum"}}
              example:
                vacuums:
                  - {number: 6, attempt: 1, now: false, state: completed, started: "2026-03-01T02:00:00Z", ended: "2026-03-02T02:09:12Z"}
                  - {number: 7, attempt: 1, now: false, state: running, started: "2026-03-08T02:00:00Z", wait_left_ms: 81000000}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: startVacuum
      tags: [cluster]
      summary: Erase deleted data from the files of all members
      description: |
        Starts a vacuum, and responds once that is recorded. The cluster carries it out in the background, and `GET` shows the result.
        Without `now`, the request resumes the vacuum that runs or has failed, which keeps its start. So the request can be retried.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                now:
                  type: boolean
                  description: Skips the wait for stored responses and transaction records, which may then keep deleted data.
            example: {now: false}
      responses:
        "200":
          description: The vacuum that runs.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Vacuum"}
              example: {number: 7, attempt: 1, now: false, state: running, started: "2026-03-08T02:00:00Z"}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "408": {$ref: "#/components/responses/RequestTimeout"}
        "409":
          description: >-
            `vacuum_refused`: the vacuum could not succeed now, and `detail` names the cause and the remedy. Health then has the
            warning `vacuum_failed`.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#vacuum_refused
                title: Vacuum not started
                status: 409
                detail: 'the cluster cannot be vacuumed now: n3 is down; start it, or run "ringkv remove n3" if it is lost for good'
                code: vacuum_refused
                retryable: false
                outcome: aborted
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
    delete:
      operationId: cancelVacuums
      tags: [cluster]
      summary: Give up the vacuums that run or have failed
      description: The members stop within seconds. What they have erased stays erased. The request can be retried.
      responses:
        "204": {description: "No vacuum is unfinished, and the warning `vacuum_failed` has ended."}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/UpgradePendingWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/lost:
    get:
      operationId: listLosses
      tags: [cluster]
      summary: Show the keys that all replicas have lost
      description: |
        One entry for each partition with a damaged replica on a node that answers. Nothing is changed. The nodes read all of those
        partitions, so the request has no time limit.
      responses:
        "200":
          description: What accepting each loss would do.
          content:
            application/json:
              schema:
                type: object
                required: [losses]
                properties:
                  losses: {type: array, items: {$ref: "#/components/schemas/Loss"}}
              example:
                losses:
                  - {partition: 7, id: 7-5f3a9c01d2e4, keys: 2, kept_keys: 6120, salvage_keys: 1, ranges: [{start_b64: dXNlci80MQ==, end_b64: dXNlci80Mw==}]}
                  - {partition: 9, keys: 0, kept_keys: 0, refusal: "n2 has a healthy replica, so no key is lost; any damaged replica is repaired from it"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/UpgradePending"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/admin/lost/{id}:
    parameters:
      - {name: id, in: path, required: true, description: "The `id` in `GET /v1/admin/lost`.", schema: {type: string, example: 7-5f3a9c01d2e4}}
    delete:
      operationId: giveUpLoss
      tags: [cluster]
      summary: Accept the loss of keys
      description: |
        The lost keys of one partition become absent on all replicas, and can be written again. That cannot be undone. The partition serves
        nothing while it is rebuilt, and cursors of watches from before are too old. The response comes once one replica is whole, without a
        time limit. After a 504, list the losses and accept them again: the partition may serve nothing until then.
      responses:
        "200":
          description: The loss that was accepted.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Loss"}
              example: {partition: 7, id: 7-5f3a9c01d2e4, keys: 2, kept_keys: 6120, ranges: [{start_b64: dXNlci80MQ==, end_b64: dXNlci80Mw==}]}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409":
          description: >-
            `give_up_refused`: a replica does not answer or is healthy, disk space is lacking, or the loss has changed.
            `detail` names the remedy.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#give_up_refused
                title: Loss of keys not accepted
                status: 409
                detail: 'the loss of keys cannot be accepted now: partition 7 has lost something else than was shown; run "ringkv lost" again'
                code: give_up_refused
                retryable: false
                outcome: aborted
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/diagnostics:
    get:
      operationId: getDiagnostics
      tags: [cluster]
      summary: Describe this node for a bug report
      description: >-
        `ringkv doctor` collects it from all nodes. It has no keys, values or secrets: a key in a log line is replaced by a mark, which is the
        same in all lines of this process.
      responses:
        "200":
          description: Version, settings, the end of the log, and where the goroutines are.
          content:
            application/json:
              schema:
                type: object
                required: [name, version, uptime_ms, settings, log, goroutines]
                properties:
                  name: {type: string}
                  version: {type: string}
                  uptime_ms: {type: integer}
                  settings: {type: object, additionalProperties: {type: string}, description: Flags of `ringkv serve` with their values.}
                  log: {type: array, items: {type: string}, description: The oldest line first.}
                  goroutines: {type: string, description: In the text format of Go's profiles.}
              example:
                name: n1
                version: v1.4.0
                uptime_ms: 86400000
                settings: {name: n1, partitions: "64"}
                log: ['time=2026-05-04T09:12:44.100Z level=ERROR msg="request failed" path=/v1/kv/#3f9a1c2b']
                goroutines: "goroutine profile: total 143"
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/admin/profile:
    get:
      operationId: getProfile
      tags: [cluster]
      summary: Show where this node uses memory or CPU time
      description: "`ringkv doctor --profile` collects it from all nodes. `go tool pprof` reads it. It has names of functions, and no data."
      parameters:
        - name: seconds
          in: query
          description: Profile the CPU time for so long. Without it the answer is a profile of the memory.
          schema: {type: integer, minimum: 1, maximum: 20}
      responses:
        "200":
          description: A profile in the format of Go's pprof.
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
              example: a compressed protocol buffer
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/admin/backup:
    post:
      operationId: backup
      tags: [cluster]
      summary: Back up the whole cluster as of one point in time
      description: |
        The body is one stream, which ends with a manifest. Without it the backup was interrupted, and is refused by a restore.
        The format is in docs/backup-format.md. While a restore is incomplete, the answer is 503 `restoring`. Without `prefix`, the
        header of the stream has `position_b64`, for `POST /v1/admin/changes`. It needs the permission `backup`.
      parameters:
        - name: prefix
          in: query
          description: Only keys with this prefix, without idempotency keys and access tokens.
          schema: {type: string}
      responses:
        "200":
          description: The backup.
          content:
            application/vnd.ringkv.backup:
              example: ringkv backup …
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}

  /v1/admin/changes:
    post:
      operationId: backUpChanges
      tags: [cluster]
      summary: Back up the keys that have changed since an earlier backup
      description: |
        The body is a stream like that of a backup, in format 2 of docs/backup-format.md. It is as of one point in time before its header,
        which contains the position for the next request. The node first waits until writers have run for 49 times as long as the last
        such request has delayed them: usually under a second, and at most 110 s. It needs the permission `backup`.

        Once the cluster has overtaken the position, only `lineages_b64` in the header shows a rollback of its disks.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [since_b64]
              additionalProperties: false
              properties:
                since_b64: {type: string, contentEncoding: base64, description: "`position_b64` in the header of a backup, or of earlier changes."}
            example: {since_b64: AQFjAAEFAAA=}
      responses:
        "200":
          description: The changes.
          content:
            application/vnd.ringkv.backup:
              example: ringkv backup …
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409":
          description: >-
            `other_history`: the position is of another cluster, or this one was restored or rolled back to old copies of its disks.
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#other_history
                title: Another history
                status: 409
                detail: "the position belongs to another history: a backup was restored into the cluster since then. If this is the right cluster, begin a new archive"
                code: other_history
                retryable: false
                outcome: aborted
        "410":
          description: "`cursor_too_old`: the changes of more than 64 MiB of partitions are no longer stored. Take a full backup."
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#cursor_too_old
                title: Cursor too old
                status: 410
                detail: "the changes since the position are no longer stored in 22 partitions with 310 MiB; take a full backup"
                code: cursor_too_old
                retryable: false
                outcome: aborted
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}

  /v1/admin/archives/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: >-
          Of the archive. If several archives have one name, a `DELETE` refuses it with 400, and lists their keys. A key is the name with
          `@` and eight hexadecimal digits. Only a `DELETE` takes a key.
        schema: {type: string, pattern: "^[A-Za-z0-9][A-Za-z0-9._-]{0,63}(@[0-9a-f]{8})?$"}
    put:
      operationId: reportArchive
      tags: [cluster]
      summary: Report how far an archive is behind
      description: |
        The lag grows by the wall clock until the next report. Every node exports it as `ringkv_archive_lag_seconds`, and beyond
        `max_lag_ms` health warns `archive_behind`. A cluster knows up to 64 archives, and up to 4 with a `target` for each name.
        A report with a `problem` and a lag of at least `max_lag_ms` does not lower the lag: its archiver may not know the last
        restore point. A report needs the permission `backup`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [max_lag_ms]
              additionalProperties: false
              properties:
                lag_ms: {type: integer, minimum: 0, description: The age of the archive's last restore point.}
                max_lag_ms: {type: integer, minimum: 1}
                problem:
                  type: string
                  maxLength: 256
                  description: >-
                    What keeps failing, in printable characters. Health shows it as `archive_failing` until a report has none.
                target:
                  type: string
                  maxLength: 256
                  description: >-
                    Where the archive is, in printable characters. Health shows it. The cluster keeps one report for each name, `target`
                    and `started_ms`. Reports without a target are told apart only by their names.
                started_ms:
                  type: integer
                  minimum: 0
                  description: >-
                    When the archive began, in milliseconds since 1970. Without it, the report is about the newest archive with this name
                    and target. It needs `target`.
                continues:
                  type: boolean
                  description: >-
                    The cluster may know this archive by a report with this name and no target. If it does not know the archive with its
                    target yet, this report replaces that one. It needs `started_ms`.
            example: {lag_ms: 1200, max_lag_ms: 60000}
      responses:
        "204": {description: The report is stored.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/UpgradePendingWrite"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
    delete:
      operationId: forgetArchive
      tags: [cluster]
      summary: End the warning and the metric of an archive
      description: The files of the archive stay. An archiver that still runs reports it again. It needs the permission `admin`.
      responses:
        "204": {description: The cluster has forgotten the archive.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404":
          description: "`not_found`: the cluster knows no such archive."
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#not_found
                title: Key not found
                status: 404
                detail: "the cluster knows no archive \"old\""
                code: not_found
                retryable: false
                outcome: aborted
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/restore:
    post:
      operationId: restore
      tags: [cluster]
      summary: Restore a backup into an empty cluster
      description: |
        Until the backup is complete and verified, requests for keys and locks get 503 `restoring`. After an interruption the same backup
        may be sent again. Restored keys keep their versions. Those of later writes, and new fencing tokens, begin at the
        microseconds since 1970 and above the backup's highest, so that a later restore reuses none.

        TTLs are shortened by the age of the backup, and keys that have expired since are left out. They stay as they are with `keepttl`,
        with another prefix in `into`, and if the backup has no plausible time.

        With `prefix` or `into` it is an import beside what is there: only absent keys are written, with new versions, after the whole
        backup is verified. Clients go on. An import creates no consumer group, and changes no counter of a journal. It adds absent entries
        to a journal that has the backup's id, no lower counter and no differing entry.

        It leaves out other existing journals, and the positions, effects and absent journals of the cluster's consumer groups. It writes
        everything else, and then answers 409 `restore_incomplete`, with the counts in `restored`.

        If a group has not declared its effects, an import needs `effects`, `ignore_groups`, or an `into` without keys. Otherwise it gets
        400, and writes nothing.
      parameters:
        - name: prefix
          in: query
          description: Only keys with this prefix, beside those that exist. It may be empty only with `into`.
          schema: {type: string}
        - name: into
          in: query
          description: Takes the place of `prefix` in the keys. By default they stay the same.
          schema: {type: string}
        - name: effects
          in: query
          description: A prefix of the effects of the consumer groups that have not declared theirs. It may be repeated.
          schema: {type: array, items: {type: string}}
        - name: ignore_groups
          in: query
          description: Also write the effects of consumer groups, and their absent journals, which they then handle from entry 1.
          schema: {type: boolean, default: false}
        - name: keepttl
          in: query
          description: Give the keys the TTLs that they have in the backup, even if they have expired since.
          schema: {type: boolean, default: false}
      requestBody:
        required: true
        content:
          application/vnd.ringkv.backup:
            example: ringkv backup …
      responses:
        "200":
          description: The cluster has all of the backup.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Restored"}
              example: {keys: 1200, bytes: 345678}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/NotEmpty"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}
    delete:
      operationId: giveUpRestore
      tags: [cluster]
      summary: Cancel an interrupted restore, or give a standby up
      description: |
        Deletes the keys restored so far, and makes a restore that still runs fail. The request can be retried. The status is 409 once the
        restore has stored all keys: send the backup again to finish it. A standby answers 409 unless the body names it.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                standby:
                  type: string
                  description: The `cluster_id` of this cluster. It confirms that all keys of the standby shall be deleted.
            example: {standby: 17d5b38d-93a2-4871-8056-a35244f30203}
      responses:
        "204": {description: No backup is being restored.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/NotEmpty"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}

  /v1/admin/standby:
    get:
      operationId: getStandby
      tags: [cluster]
      summary: Say whether the cluster is a standby, and count its keys
      description: The count costs a log entry in each partition.
      parameters:
        - name: brief
          in: query
          description: Ask only partition 0, and count no keys. That partition is the first to be promoted or undone.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: The state. It is `none` for a cluster that is no standby.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Standby"}
              example:
                state: following
                applied: {cursor: AQFjBwABAg, time: "2026-03-01T02:15:00Z"}
                age_ms: 2400
                counts: {keys: 1200, bytes: 345678, exact: true}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/UpgradePending"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: loadStandby
      tags: [cluster]
      summary: Take a standby to another restore point
      description: |
        The first step makes a cluster without keys a standby. Its body has all keys. Requests for keys and locks then get 503 `restoring`
        until the promotion. The body of a later step is a file of changes without `whole` partitions. Each record must say how its key is
        at `to`. A step that has begun must be repeated until it is complete. `DELETE /v1/admin/restore` gives the standby up,
        if its body names the standby.
      parameters:
        - name: from
          in: query
          description: The cursor of `applied`. The first step has none.
          schema: {type: string, minLength: 1, maxLength: 256}
        - name: to
          in: query
          required: true
          description: The cursor of the next restore point. Nodes only compare cursors.
          schema: {type: string, minLength: 1, maxLength: 256}
        - name: time
          in: query
          required: true
          description: The time of that restore point.
          schema: {type: string, format: date-time}
      requestBody:
        required: true
        content:
          application/vnd.ringkv.backup:
            example: ringkv backup …
      responses:
        "200":
          description: The step is complete.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Standby"}
              example: {state: following, applied: {cursor: AQFjBwABAg, time: "2026-03-01T02:15:00Z"}, age_ms: 900}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/StandbyConflict"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}
    put:
      operationId: reportStandby
      tags: [cluster]
      summary: Say when a standby must warn
      description: The report holds until the next one.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [max_lag_ms]
              additionalProperties: false
              properties:
                max_lag_ms: {type: integer, minimum: 1, description: Health warns `standby_behind` if the data is older.}
                problem: {type: string, maxLength: 256, description: "What keeps failing, in printable characters. Health shows it as `standby_failing`."}
            example: {max_lag_ms: 60000}
      responses:
        "204": {description: The report is stored.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/StandbyConflict"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/standby/promote:
    post:
      operationId: promoteStandby
      tags: [cluster]
      summary: Let clients use a standby
      description: |
        A promotion is final. New versions and fencing tokens begin as after a restore. The request can be retried, even after a success.
      parameters:
        - name: at
          in: query
          required: true
          description: The cursor of `applied`.
          schema: {type: string, minLength: 1, maxLength: 256}
      requestBody:
        required: true
        description: What a backup of that restore point has in its header and its manifest.
        content:
          application/json:
            schema:
              type: object
              required: [created]
              additionalProperties: false
              properties:
                keys: {type: integer, minimum: 0}
                bytes: {type: integer, minimum: 0}
                highest_version: {type: integer, minimum: 0, description: The node takes that of the last step if it is higher.}
                created: {type: string, format: date-time}
                tokens:
                  type: array
                  items: {type: object}
                  description: The access tokens, exactly as the manifest has them.
                force: {type: boolean, description: Promote even if the standby has other counts than `keys` and `bytes`.}
                dry_run: {type: boolean, description: "Make all checks, and change nothing."}
            example: {keys: 1200, bytes: 345678, highest_version: 5120, created: "2026-03-01T02:15:00Z"}
      responses:
        "200":
          description: All partitions serve clients. After a dry run, the state is unchanged.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Standby"}
              example: {state: promoted, applied: {cursor: AQFjBwABAg, time: "2026-03-01T02:15:00Z"}, first_version: 1185914032897}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/StandbyConflict"}
        "412":
          description: "`condition_failed`: the standby has other counts than its restore point."
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#condition_failed
                title: Condition failed
                status: 412
                detail: "the standby differs from its restore point: it has 1199 keys of 345600 bytes, and the source had 1200 of 345678"
                code: condition_failed
                retryable: false
                outcome: aborted
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/admin/suspension:
    put:
      operationId: suspend
      tags: [cluster]
      summary: Suspend the cluster
      description: |
        From now on requests for keys and locks get 503 `suspended`, even after restarts, and watches end. Backups and archives go on, and
        their headers carry the ID. A cluster that is suspended keeps its ID, so the request can be retried. After 504, only some
        partitions may be suspended. Access tokens can be revoked, but neither created nor limited.
      responses:
        "200":
          description: All partitions are suspended.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Suspension"}
              example: {id: "5170394821"}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/UpgradePendingWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
    delete:
      operationId: resume
      tags: [cluster]
      summary: End a suspension
      description: |
        The cluster refuses after a switchover. It cannot know of a failover, after which both clusters would take writes. The request can
        be retried.
      parameters:
        - name: force
          in: query
          description: Resume even after a switchover, or without partition 0. It is for a standby that is lost for good.
          schema: {type: boolean}
      responses:
        "204": {description: No partition is suspended.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/SwitchoverConflict"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/switchover:
    get:
      operationId: switchover
      tags: [cluster]
      summary: The state of a switchover at its source
      description: These four operations are the steps of `ringkv switchover`. They need feature level 18, and can be retried.
      responses:
        "200":
          description: The state.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Switchover"}
              example: {suspension: "5170394821", successor: 0b9c2a6e-6f0d-4b53-9a51-0c8f3f1d7e42}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/UpgradePending"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: beginSwitchover
      tags: [cluster]
      summary: Suspend the cluster for a switchover
      description: >-
        It works like `PUT /v1/admin/suspension`, but suspends nothing unless all partitions answer. Once a successor is recorded, it only
        returns the state.
      responses:
        "200":
          description: All partitions are suspended.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Switchover"}
              example: {suspension: "5170394821"}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/SwitchoverConflict"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
    put:
      operationId: recordSuccessor
      tags: [cluster]
      summary: Record the standby that takes over
      description: Promote the standby only after this has succeeded, and at a restore point that carries the suspension.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Switchover"}
            example: {suspension: "5170394821", successor: 0b9c2a6e-6f0d-4b53-9a51-0c8f3f1d7e42}
      responses:
        "200":
          description: The cluster accepts no other successor, and resumes only by force.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Switchover"}
              example: {suspension: "5170394821", successor: 0b9c2a6e-6f0d-4b53-9a51-0c8f3f1d7e42}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/SwitchoverConflict"}
        "413": {$ref: "#/components/responses/TooLargeWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
    delete:
      operationId: cancelSwitchover
      tags: [cluster]
      summary: Cancel a switchover
      description: It resumes the cluster if a switchover has suspended it, and no successor is recorded.
      responses:
        "200":
          description: The state afterwards.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Switchover"}
              example: {}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/SwitchoverConflict"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/upgrade/hold:
    post:
      operationId: holdUpgrade
      tags: [cluster]
      summary: Hold the feature level
      description: While the level is held, nodes can return to the previous build. The request can be retried.
      responses:
        "204": {description: The feature level does not rise.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}
    delete:
      operationId: releaseUpgrade
      tags: [cluster]
      summary: Release the feature level
      description: The level rises one hour after all nodes run a build that supports it. The request can be retried.
      responses:
        "204": {description: The feature level may rise.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/admin/upgrade/finish:
    post:
      operationId: finishUpgrade
      tags: [cluster]
      summary: Raise the feature level now
      description: After this, nodes cannot return to an older build. The request can be retried.
      responses:
        "204": {description: The cluster has the highest feature level that its nodes support.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/OldBuilds"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/ring:
    get:
      operationId: getRing
      tags: [cluster]
      summary: Read the replicas and leaders of all partitions
      description: The entity tag changes with every leader, replica or epoch in the response.
      parameters:
        - $ref: "#/components/parameters/ReadIfMatch"
        - $ref: "#/components/parameters/ReadIfNoneMatch"
      responses:
        "200":
          description: The state as this node knows it.
          headers:
            ETag:
              description: Entity tag of this response.
              schema: {type: string}
              example: '"9f86d081884c7d65"'
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ring"}
              example:
                epoch: 12
                hash: xxh64
                partitions:
                  - {id: 0, replicas: [n1, n2, n3], leader: n1}
                  - {id: 1, replicas: [n2, n3, n1], leader: n2}
        "304": {$ref: "#/components/responses/NotModified"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headRing
      tags: [cluster]
      summary: As GET, without the body
      parameters:
        - $ref: "#/components/parameters/ReadIfMatch"
        - $ref: "#/components/parameters/ReadIfNoneMatch"
      responses:
        "200": {description: As for GET.}
        "304": {description: If-None-Match contains the current entity tag.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "412": {description: If-Match does not hold.}
        "500": {description: Internal error.}
        "503": {description: No quorum.}

  /v1/ring/locate:
    get:
      operationId: locateKey
      tags: [cluster]
      summary: Read the partition of a key
      description: |
        The partition is given by the top bits of xxh64 (seed 0) of the key. If the key has a hash tag, only the tag is
        hashed: the text between the first `{` and the next `}`, if it is not empty.
      parameters:
        - name: key
          in: query
          required: true
          schema: {type: string, example: user/1}
      responses:
        "200":
          description: The partition of the key, whether or not the key exists.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Location"}
              example: {key: user/1, partition: 12, replicas: [n1, n2, n3], leader: n1}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    head:
      operationId: headLocate
      tags: [cluster]
      summary: As GET, without the body
      parameters:
        - {name: key, in: query, required: true, schema: {type: string}}
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "413": {description: The key is too long.}
        "500": {description: Internal error.}
        "503": {description: No quorum.}

  /healthz:
    get:
      operationId: getHealth
      tags: [operation]
      summary: Check whether the process is alive
      security: []
      responses:
        "200":
          description: The process is alive.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/State"}
              example: {status: alive}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/Forbidden"}
    head:
      operationId: headHealth
      tags: [operation]
      summary: As GET, without the body
      security: []
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "403": {description: Not allowed.}

  /readyz:
    get:
      operationId: getReady
      tags: [operation]
      summary: Check whether the node is ready
      description: |
        For load balancers and rolling restarts. A node becomes ready when its replicas have all entries that were committed
        when it started. It stays ready while replicas move, and while some partitions have no majority, as long as it reaches
        the leader of at least one partition.
      security: []
      responses:
        "200":
          description: The node is ready.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/State"}
              example: {status: ready}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503":
          description: The node is not ready; `detail` says why.
          headers:
            Retry-After: {$ref: "#/components/headers/RetryAfter"}
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
              example:
                type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#not_ready
                title: Not ready
                status: 503
                detail: 3 of 64 partitions have no leader
                code: not_ready
                retryable: true
    head:
      operationId: headReady
      tags: [operation]
      summary: As GET, without the body
      security: []
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "403": {description: Not allowed.}
        "503": {description: The node is not ready.}

  /metrics:
    get:
      operationId: getMetrics
      tags: [operation]
      summary: Prometheus metrics
      responses:
        "200":
          description: The metrics in the text format that `Accept` requests.
          content:
            text/plain:
              schema: {type: string}
              example: |
                ringkv_http_requests_total{method="PUT",route="/v1/kv/{key}",status="200"} 2
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500":
          description: A collector failed.
    head:
      operationId: headMetrics
      tags: [operation]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "500": {description: A collector failed.}

  /openapi.yaml:
    get:
      operationId: getOpenAPI
      tags: [operation]
      summary: This document
      responses:
        "200":
          description: This document.
          content:
            application/yaml:
              schema: {type: string}
              example: "openapi: 3.1.0"
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
    head:
      operationId: headOpenAPI
      tags: [operation]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}

  /ui/{file}:
    parameters:
      - {name: file, in: path, required: true, description: "Empty for the page itself.", schema: {type: string, example: main.js}}
    get:
      operationId: getUI
      tags: [operation]
      summary: The dashboard
      description: The page at `/ui/`, its style sheets and its scripts. It shows what the caller may see, and uses only this API.
      responses:
        "200":
          description: A file. It has an entity tag, with which caches ask again.
          content:
            text/html:
              schema: {type: string}
              example: "<!doctype html>"
        "304": {description: Not changed since the entity tag in `If-None-Match`.}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {description: There is no such file.}
    head:
      operationId: headUI
      tags: [operation]
      summary: As GET, without the body
      responses:
        "200": {description: As for GET.}
        "304": {description: As for GET.}
        "400": {description: "Malformed, as for GET."}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}
        "404": {description: There is no such file.}

  /ui:
    get:
      operationId: toUI
      tags: [operation]
      summary: Redirects to the dashboard
      responses:
        "308": {description: It is at `/ui/`.}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
    head:
      operationId: headToUI
      tags: [operation]
      summary: As GET, without the body
      responses:
        "308": {description: It is at `/ui/`.}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}

  /:
    get:
      operationId: rootToUI
      tags: [operation]
      summary: Redirects to the dashboard
      responses:
        "302": {description: It is at `/ui/`.}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
    head:
      operationId: headRootToUI
      tags: [operation]
      summary: As GET, without the body
      responses:
        "302": {description: It is at `/ui/`.}
        "401": {description: No valid access token.}
        "403": {description: Not allowed.}

  /v1/auth/tokens:
    get:
      operationId: listTokens
      tags: [access]
      summary: List the access tokens
      description: The response does not contain the tokens themselves.
      responses:
        "200":
          description: All valid tokens.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Tokens"}
              example:
                tokens:
                  - {id: 3f1c9a6b2d7e8054, name: shop, read: [shop/], write: [shop/], monitor: false, admin: false, expires_in_ms: 2591999000}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: createToken
      tags: [access]
      summary: Create an access token
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TokenRequest"}
            example: {name: shop, read: [shop/], write: [shop/], ttl: 720h}
      responses:
        "201":
          description: The new token. Only this response contains it.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Token"}
              example:
                id: 3f1c9a6b2d7e8054
                name: shop
                token: rkv-dGhpcyBpcyBhbiBleGFtcGxlIG9mIGEgdG9rZW4gMTI-7c04e1b95a3d26f8
                read: [shop/]
                write: [shop/]
                monitor: false
                admin: false
                expires_in_ms: 2592000000
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "409": {$ref: "#/components/responses/UpgradePendingWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/auth/tokens/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
    delete:
      operationId: revokeToken
      tags: [access]
      summary: Revoke an access token
      description: |
        Nodes that reach the leader of the metadata group refuse it within 5 s, and end the streams that were opened with it.
        Other nodes go by the revocations that they last knew; their metric `ringkv_access_tokens_stale` is 1.
      responses:
        "204": {description: The token is revoked.}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404": {$ref: "#/components/responses/NoSuchToken"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/auth/tokens/{id}/limit:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
    put:
      operationId: limitToken
      tags: [access]
      summary: Set or remove the limit of an access token
      description: Each node enforces the limit alone. A change takes effect within 5 s, on open connections too.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TokenLimit"}
            example: {max_work: 1500}
      responses:
        "200":
          description: The token with its new limit.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Token"}
              example: {id: 3f1c9a6b2d7e8054, name: reports, read: [shop/], write: [], monitor: false, admin: false, max_work: 1500}
        "400": {$ref: "#/components/responses/InvalidWrite"}
        "401": {$ref: "#/components/responses/UnauthorizedWrite"}
        "403": {$ref: "#/components/responses/ForbiddenWrite"}
        "404": {$ref: "#/components/responses/NoSuchToken"}
        "409": {$ref: "#/components/responses/UpgradePendingWrite"}
        "500": {$ref: "#/components/responses/InternalWrite"}
        "503": {$ref: "#/components/responses/UnavailableWrite"}
        "504": {$ref: "#/components/responses/UnknownOutcome"}

  /v1/auth/self:
    get:
      operationId: getSelf
      tags: [access]
      summary: Read the permissions of the request's token
      responses:
        "200":
          description: The token that the request was sent with.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Token"}
              example: {id: 3f1c9a6b2d7e8054, name: shop, read: [shop/], write: [shop/], monitor: false, admin: false}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}

components:
  securitySchemes:
    bearer:
      type: http
      scheme: bearer
      description: An access token from `ringkv token create` or `POST /v1/auth/tokens`.
    basic:
      type: http
      scheme: basic
      description: The access token as the password, with any user name. Browsers use this.
  parameters:
    GroupPositions:
      name: positions
      in: query
      required: true
      description: The folder of the group's positions, of any bytes. It ends with `/`. The token needs `write` for it.
      schema: {type: string, minLength: 1, maxLength: 1024}
    Token:
      name: token
      in: query
      required: true
      description: The lock's fencing token.
      schema: {type: integer, minimum: 1, maximum: 9007199254740991}
      example: 42
    Key:
      name: key
      in: path
      required: true
      description: The rest of the path, percent-encoded once, slashes included. 1 to 1,024 bytes.
      schema: {type: string, minLength: 1}
      example: user/1
    Consistency:
      name: consistency
      in: query
      description: "`linearizable`: the read sees every write acknowledged before it; `stale`: it returns the contents of any replica, which may be out of date."
      schema: {type: string, enum: [linearizable, stale], default: linearizable}
    Timeout:
      name: timeout
      in: query
      description: >-
        How long the request may take, a Go duration of 1ms to 60s. Then a read gets 503, and a write 504. The default is 10s.
      schema: {type: string, example: 2s}
    TimeoutMs:
      name: Ringkv-Timeout-Ms
      in: header
      description: >-
        The time that this attempt has left, in milliseconds. The node uses the smaller of this and `timeout`, and at least 1 ms.
        Requests with one `Idempotency-Key` may differ in it. With a GET it shortens only the wait for admission.
      schema: {type: integer, minimum: 0, example: 1500}
    TraceParent:
      name: traceparent
      in: header
      description: >-
        The caller's trace, as in W3C Trace Context. If the request is slow, the node logs it beside the transaction's id. A malformed
        one is ignored. Nodes export no spans.
      schema: {type: string, example: 00-5c1e0a7d93b24f68a1d7c0e4b8f2936a-7d3f19c2e5a8b604-01}
    ClientName:
      name: Ringkv-Client
      in: header
      description: >-
        A name that the client gives itself, for `/v1/cluster/hot` and the log of slow requests: up to 64 visible ASCII characters,
        without spaces. The node cuts a longer one, and shows other characters as `?`.
      schema: {type: string, example: checkout}
    Reservation:
      name: Ringkv-Reservation
      in: header
      description: The `id` of a reservation. The request may write the reserved keys, and ends the reservation whatever its outcome is.
      schema: {type: string}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: |
        1 to 256 bytes, chosen by the client, for one attempt to do something. For 24 hours, the same request with the same key
        returns the stored response with `Idempotency-Replayed: true`, on any node, and has no further effect. Responses of
        success and 412 are stored, so a refusal is replayed as well: use a new key for a new attempt. The stored response says what
        was true then; read again to learn what is true now. Results of transactions over 2 MiB are not stored, see
        `results_truncated`. Another request with the key gets 422. While the first request is running, the status is 409
        with `Retry-After`. Access tokens with the same name share their keys. Under another name the same request runs again.
      schema: {type: string, minLength: 1, maxLength: 256}
      example: 3b2c7f0e-order-17
    ReadIfMatch:
      name: If-Match
      in: header
      description: The status is 412 unless one of these strong tags is the current one. `*` matches any.
      schema: {type: string}
      example: '"17"'
    ReadIfNoneMatch:
      name: If-None-Match
      in: header
      description: The status is 304 if one of these tags, weak or strong, is the current one. `*` matches any.
      schema: {type: string}
      example: '"17"'
    WriteIfMatch:
      name: If-Match
      in: header
      description: "Write only if the key has one of these versions; `*`: only if it exists. Weak tags never match."
      schema: {type: string}
      example: '"17", "18"'
    WriteIfNoneMatch:
      name: If-None-Match
      in: header
      description: "Write only if the key has none of these versions; `*`: only if it does not exist. Weak tags match too."
      schema: {type: string}
      example: "*"
  headers:
    Authenticate:
      description: Makes a browser ask for the token.
      required: true
      schema: {type: string, example: 'Basic realm="ringkv", charset="UTF-8"'}
    ETag:
      description: The key's version in quotes.
      schema: {type: string}
      example: '"17"'
    Partition:
      description: The key's partition.
      schema: {type: integer, minimum: 0}
      example: 12
    Existed:
      description: Whether the key existed.
      schema: {type: string, enum: ["true", "false"]}
    ContentEncoding:
      description: The encoding that was declared when the value was stored. It does not depend on `Accept-Encoding`.
      schema: {type: string}
      example: gzip
    ValueCacheControl:
      description: Caches must not store the value, because versions count only within one cluster.
      schema: {type: string, enum: [no-store, no-cache]}
    TTL:
      description: Remaining TTL of the key in milliseconds; absent if the key does not expire.
      schema: {type: integer, minimum: 1}
      example: 29500
    Replayed:
      description: "`true` if this is the stored response to an earlier request with the same idempotency key."
      schema: {type: string, enum: ["true"]}
    OtherClients:
      description: "`true` if the request has `Priority: u=7`, and the node has had other clients within a second. The sender should rest."
      schema: {type: string, enum: ["true"]}
    RetryAfter:
      description: Seconds to wait.
      schema: {type: integer}
      example: 1
  responses:
    Value:
      description: The value with its stored Content-Type and Content-Encoding.
      headers:
        Cache-Control: {$ref: "#/components/headers/ValueCacheControl"}
        Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}
        ETag: {$ref: "#/components/headers/ETag"}
        Ringkv-Partition: {$ref: "#/components/headers/Partition"}
        Ringkv-Ttl-Ms: {$ref: "#/components/headers/TTL"}
      content:
        application/octet-stream:
          example: hello
        "*/*":
          example: hello
    NotModified:
      description: If-None-Match contains the current version.
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
    Invalid:
      description: The request is malformed.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#invalid_request
            title: Malformed request
            status: 400
            detail: query parameter "consistency" must be linearizable or stale
            code: invalid_request
            retryable: false
            where: query parameter "consistency"
    InvalidWrite:
      description: The request is malformed. Nothing was changed.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#invalid_request
            title: Malformed request
            status: 400
            detail: header If-Match has an entity tag without quotes; write "17"
            code: invalid_request
            retryable: false
            outcome: aborted
            where: header If-Match
    Unauthorized:
      description: The access token is missing, unknown, expired or revoked.
      headers:
        WWW-Authenticate: {$ref: "#/components/headers/Authenticate"}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#unauthorized
            title: No valid access token
            status: 401
            detail: "no valid access token: this one is unknown, expired or revoked"
            code: unauthorized
            retryable: false
    UnauthorizedWrite:
      description: The access token is missing, unknown, expired or revoked. Nothing was changed.
      headers:
        WWW-Authenticate: {$ref: "#/components/headers/Authenticate"}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#unauthorized
            title: No valid access token
            status: 401
            detail: "no valid access token: this one is unknown, expired or revoked"
            code: unauthorized
            retryable: false
            outcome: aborted
    Forbidden:
      description: The token lacks a permission, or the node does not accept the request's `Host`.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#forbidden
            title: Not allowed
            status: 403
            detail: 'not allowed: the token "shop" lacks the permission "read" for "bank/1"'
            code: forbidden
            retryable: false
    ForbiddenWrite:
      description: The token lacks a permission, or the node does not accept the request's `Host` or `Origin`. Nothing was changed.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#forbidden
            title: Not allowed
            status: 403
            detail: 'not allowed: the token "shop" lacks the permission "write" for "bank/1"'
            code: forbidden
            retryable: false
            outcome: aborted
    InvalidTxn:
      description: The request is malformed. Nothing was changed. `where` is a JSON pointer, or names a header.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#invalid_request
            title: Malformed request
            status: 400
            detail: /then/3/by must be a number, not a string
            code: invalid_request
            retryable: false
            outcome: aborted
            where: /then/3/by
    KeyInFlight:
      description: |
        `conflict`: conflicts with other transactions continued until the timeout; nothing was changed.
        `idempotency_in_flight`: a request with the same idempotency key is still running; send the request again.
        `upgrade_pending`: members of the cluster may run an older build that does not know a part of the request.
        `protected`: a write would change or create a journal's counter, or a key of a consumer group; nothing was changed.
        `not_a_journal`: an `append` has named a key that exists, and is not the counter of a journal; nothing was changed.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#idempotency_in_flight
            title: Still running
            status: 409
            detail: a request with the same idempotency key is still running
            code: idempotency_in_flight
            retryable: true
            outcome: unknown
    KeyReused:
      description: The idempotency key was used with a different request, which has finished with `earlier_status`. This request was not executed.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#idempotency_key_reused
            title: Idempotency key reused
            status: 422
            detail: "the idempotency key was used with another request: that earlier request has finished with status 200 and took effect; this one was not executed"
            code: idempotency_key_reused
            retryable: false
            outcome: aborted
            earlier_status: 200
    NodeNow:
      description: The operation has started or is complete. The body is the current state of the node.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Node"}
          example: {id: "4", name: n4, state: draining, alive: true, http: 127.0.0.1:8084, zone: "", weight: 1, replicas: 48, leaders: 3}
    NodeNotFound:
      description: No member of the cluster has this id.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#node_not_found
            title: Node not found
            status: 404
            detail: "node not found: no such node: 9"
            code: node_not_found
            retryable: false
            outcome: aborted
    LastNode:
      description: No other node could take the node's replicas, or too few others run. `detail` names those that are down.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#last_node
            title: Last node
            status: 409
            detail: "no other node could take its replicas: node n1: it is the last one that holds data; start another one first"
            code: last_node
            retryable: false
            outcome: aborted
    OldBuilds:
      description: Some nodes run older builds.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#old_builds
            title: Old builds
            status: 409
            detail: "the feature level cannot rise yet: these nodes have not started a build that allows it: [n2]; upgrade them, or remove those that are gone"
            code: old_builds
            retryable: false
            outcome: aborted
    StandbyConflict:
      description: >-
        `conflict`: the standby is at another restore point, or has begun another step; read its state again. `not_empty`: the cluster has
        keys of its own. `upgrade_pending`: the source has a higher feature level.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#conflict
            title: Conflict with other writers
            status: 409
            detail: "conflict: the standby is at AQFjBwABAg"
            code: conflict
            retryable: true
            outcome: aborted
    SwitchoverConflict:
      description: >-
        `conflict`: a standby has taken over, or the suspension has ended. `upgrade_pending`: the cluster's feature level is too low.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#upgrade_pending
            title: Upgrade not finished
            status: 409
            detail: this request is possible once the upgrade of the cluster is finished
            code: upgrade_pending
            retryable: false
            outcome: aborted
    NotEmpty:
      description: |
        `not_empty`: the cluster has keys, or another backup is being restored. `restore_incomplete`: an import has left out keys of
        journals or consumer groups, and has written all others. `not_json`: the definition of a consumer group cannot be parsed.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#not_empty
            title: Cluster not empty
            status: 409
            detail: "the cluster is not empty: a backup can only be restored into a cluster without keys"
            code: not_empty
            retryable: false
            outcome: aborted
    KeyNotFound:
      description: The key does not exist.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#not_found
            title: Key not found
            status: 404
            detail: key not found
            code: not_found
            retryable: false
    RequestTimeout:
      description: The body did not arrive in time, or the node is stopping and has not read the request. Nothing was changed.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#request_timeout
            title: Request not received in time
            status: 408
            detail: the body did not arrive in time
            code: request_timeout
            retryable: true
            outcome: aborted
    ConditionFailed:
      description: If-Match does not hold.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#condition_failed
            title: Condition failed
            status: 412
            detail: "condition failed: the key has version 18"
            code: condition_failed
            retryable: false
            version: 18
    ConditionFailedWrite:
      description: If-Match or If-None-Match does not hold. Nothing was changed.
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#condition_failed
            title: Condition failed
            status: 412
            detail: "condition failed: the key does not exist"
            code: condition_failed
            retryable: false
            outcome: aborted
            version: 0
    TooLarge:
      description: A limit is exceeded.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#too_large
            title: Over a limit
            status: 413
            detail: key of 1025 bytes is larger than 1024 bytes
            code: too_large
            retryable: false
            where: key
            limit: 1024
            actual: 1025
    TooLargeWrite:
      description: A limit is exceeded. Nothing was changed.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#too_large
            title: Over a limit
            status: 413
            detail: value of 2000000 bytes is larger than 1048576 bytes
            code: too_large
            retryable: false
            outcome: aborted
            where: value
            limit: 1048576
            actual: 2000000
    Internal:
      description: Internal error.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#internal
            title: Internal error
            status: 500
            detail: internal error; see the node's log
            code: internal
            retryable: false
    InternalWrite:
      description: Internal error. The outcome of the write is unknown.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#internal
            title: Internal error
            status: 500
            detail: internal error; see the node's log
            code: internal
            retryable: false
            outcome: unknown
    NoSuchToken:
      description: No token has this id.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#not_found
            title: Key not found
            status: 404
            detail: "no access token has this id: ringkv token list shows the ids"
            code: not_found
            retryable: false
            outcome: aborted
    IndexNotFound:
      description: "`index_not_found`: no index has this name."
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#index_not_found
            title: Index not found
            status: 404
            detail: 'there is no index due; "ringkv index list" shows the indexes'
            code: index_not_found
            retryable: false
    Misfits:
      description: >-
        `misfits`: with `"on_misfits":"fail"`, a record might match, but has a field that does not fit its type. `upgrade_pending`: totals
        and filters need feature level 18. `conflict`: a total or a snapshot has found no point in time before its timeout.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#misfits
            title: Misfits might match
            status: 409
            detail: 3 records, such as "inv/6", might match, but have a field that does not fit its type
            code: misfits
            retryable: false
            misfits: {count: 3, key: inv/6}
    UpgradePending:
      description: "`upgrade_pending`: the request needs a higher feature level than the cluster has."
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#upgrade_pending
            title: Upgrade not finished
            status: 409
            detail: this request is possible once the upgrade of the cluster is finished
            code: upgrade_pending
            retryable: false
    UpgradePendingWrite:
      description: "`upgrade_pending`: the request needs a higher feature level than the cluster has."
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#upgrade_pending
            title: Upgrade not finished
            status: 409
            detail: this request is possible once the upgrade of the cluster is finished
            code: upgrade_pending
            retryable: false
            outcome: aborted
    OverLimit:
      description: The limit of the token did not let the request start in time.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#too_many_requests
            title: Too many requests
            status: 429
            detail: 'the token "reports" has reached its limit of 1500 units of work a second at this node: send less, or raise the limit with ringkv token limit'
            code: too_many_requests
            retryable: true
            limit: 1500
            unit: units of work a second for this token at each node
    OverLimitWrite:
      description: The limit of the token did not let the request start in time. Nothing has happened.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#too_many_requests
            title: Too many requests
            status: 429
            detail: 'the token "reports" has reached its limit of 1500 units of work a second at this node: send less, or raise the limit with ringkv token limit'
            code: too_many_requests
            retryable: true
            outcome: aborted
            limit: 1500
            unit: units of work a second for this token at each node
    Unavailable:
      description: The partition has no quorum, or a queue of the node is full.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#unavailable
            title: No quorum
            status: 503
            detail: the partition did not respond in time
            code: unavailable
            retryable: true
    UnavailableWrite:
      description: The partition has no quorum, or a queue of the node is full. Nothing was changed.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#overloaded
            title: Overloaded
            status: 503
            detail: overloaded
            code: overloaded
            retryable: true
            outcome: aborted
    UnknownOutcome:
      description: The write may have taken effect, or may do so later.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#unknown_outcome
            title: The outcome is not known
            status: 504
            detail: >-
              the partition did not respond in time; the write may still take effect. Send it again only if it has a condition, or if
              applying it twice does no harm
            code: unknown_outcome
            retryable: false
            outcome: unknown
    DiskFull:
      description: Disks are nearly full. Nothing was changed. Reads still work; deletes work until the disks are almost full.
      content:
        application/problem+json:
          schema: {$ref: "#/components/schemas/Problem"}
          example:
            type: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#disk_full
            title: Out of disk space
            status: 507
            detail: out of disk space. Enlarge the disks, or delete keys that you no longer need
            code: disk_full
            retryable: false
            outcome: aborted
  schemas:
    Standby:
      type: object
      required: [state]
      properties:
        state:
          type: string
          enum: [none, following, promoting, promoted, undoing]
          description: With `promoting`, repeat the promotion. With `undoing`, repeat the undo.
        applied: {$ref: "#/components/schemas/StandbyPoint", description: The last restore point that was loaded completely.}
        applying: {$ref: "#/components/schemas/StandbyPoint", description: The restore point of a step that has begun.}
        age_ms: {type: integer, description: "The time since `applied`, and at least that since it was loaded, until the promotion."}
        counts:
          type: object
          required: [keys, bytes, exact]
          properties:
            keys: {type: integer}
            bytes: {type: integer, description: Of keys and values.}
            exact: {type: boolean, description: "No step was under way, so these are the counts of `applied`."}
        first_version: {type: integer, description: "Once a promotion has begun: the source's versions are lower, and new ones are not."}
    StandbyPoint:
      type: object
      required: [cursor, time]
      properties:
        cursor: {type: string}
        time: {type: string, format: date-time}
    Vacuum:
      type: object
      description: Once it is completed, no member's data directory has what was deleted, overwritten or expired before `started`.
      required: [number, attempt, now, state, started]
      properties:
        number: {type: integer, description: Later vacuums have higher ones.}
        attempt: {type: integer, description: "1, and one more each time that it is resumed after a failure."}
        now: {type: boolean, description: Stored responses and transaction records may keep deleted data.}
        state: {type: string, enum: [running, failed, canceled, completed]}
        started: {type: string, format: date-time}
        ended: {type: string, format: date-time}
        resumed: {type: boolean, description: Only in the response to a POST that has found this vacuum unfinished.}
        wait_left_ms: {type: integer, description: About how much longer it waits for stored responses to expire.}
        progress: {type: string, description: "What it does now, for people."}
        cause: {type: string, description: "Why it has failed, and what helps."}
        standby:
          type: boolean
          description: The cluster was a standby at the start, so the vacuum erases what the source had deleted up to `restore_point`.
        restore_point: {$ref: "#/components/schemas/StandbyPoint"}
    Suspension:
      type: object
      required: [id]
      properties:
        id: {type: string, description: A file of an archive that carries it lacks no acknowledged write.}
    Switchover:
      type: object
      properties:
        suspension: {type: string, description: The ID of the suspension. It is absent if the cluster is not suspended.}
        successor: {type: string, maxLength: 64, description: The `cluster_id` of the only cluster that may take over.}
    Restored:
      type: object
      required: [keys, bytes]
      properties:
        keys: {type: integer}
        bytes: {type: integer, description: Of keys and values.}
        skipped: {type: integer, description: "With `prefix` or `into`: keys that existed and were left as they are."}
        left_out: {type: integer, description: "With `prefix` or `into`: keys of consumer groups that were not written."}
        expired: {type: integer, description: Keys that were left out because they have expired since the backup.}
        indexes: {type: integer, description: "Without `prefix` and `into`: the indexes that the backup has brought, if any."}
        journals:
          type: object
          description: With `prefix` or `into`, if there is something to report about journals.
          properties:
            restarted:
              type: array
              items: {type: string}
              description: |
                Journals that exist and may have another history. Nothing of them was restored: import them with `into`. Together with
                `restarted_b64` it names at most 10,000.
            restarted_b64: {type: array, items: {type: string}, description: "The same in base64, for keys that are not UTF-8."}
            restarted_count: {type: integer, description: The number of all such journals.}
            entries: {type: integer, description: "Entries that were written. They have new versions: a reader at such an entry N continues after `N.0`."}
            counter_omitted: {type: boolean, description: "The prefix has selected entries without their counter, which was not restored."}
    Version:
      description: Increases with every change of the key, even if the key is deleted and created again.
      type: integer
      minimum: 1
      maximum: 9007199254740991
    ReservationRequest:
      type: object
      required: [keys]
      additionalProperties: false
      properties:
        keys:
          type: array
          minItems: 1
          maxItems: 1024
          items:
            description: One key, or all keys with a prefix that contains a complete hash tag.
            type: object
            minProperties: 1
            maxProperties: 1
            additionalProperties: false
            properties:
              key: {type: string}
              key_b64: {type: string, contentEncoding: base64}
              prefix: {type: string}
              prefix_b64: {type: string, contentEncoding: base64}
        ttl: {type: string, description: "How long the reservation lasts, a Go duration of 1s to 4s. The default is 1s."}
    Reservation:
      type: object
      properties:
        id: {type: string}
        items:
          description: Some of the reserved keys. An absent key has version 0. They may be outdated, so give the write a condition on each.
          type: array
          items:
            description: The members are those of an `Item`.
            type: object
            required: [version]
            properties:
              key: {type: string}
              key_b64: {type: string, contentEncoding: base64}
              value: {type: string}
              value_b64: {type: string, contentEncoding: base64}
              version: {type: integer, minimum: 0}
              ttl_ms: {type: integer, minimum: 1}
              content_type: {type: string}
              content_type_b64: {type: string, contentEncoding: base64}
    Item:
      description: Keys and values are strings if they are valid UTF-8; otherwise the `_b64` member has them in standard base64.
      type: object
      required: [version]
      oneOf:
        - required: [key]
        - required: [key_b64]
      properties:
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        value: {type: string}
        value_b64: {type: string, contentEncoding: base64}
        version: {$ref: "#/components/schemas/Version"}
        ttl_ms: {type: integer, minimum: 1, description: Remaining TTL in milliseconds; absent if the key does not expire.}
        size: {type: integer, description: Length of the value in bytes. Only with `keys_only`.}
        content_type:
          type: string
          description: >-
            Stored media type; absent if it is application/octet-stream. A stream has it for all keys. A page has it only for protected keys:
            counters of journals, and positions and definitions of consumer groups. A Content-Encoding is its last parameter,
            ringkv-content-encoding. A put with this content_type restores both.
        content_type_b64: {type: string, contentEncoding: base64, description: In place of a content_type that is not UTF-8.}
    ConsumerGroup:
      description: The definition of a consumer group, with full names. A name that is not valid UTF-8 is in the `_b64` member.
      type: object
      required: [state, version]
      properties:
        positions: {type: string, description: The folder of the group's own keys. It identifies the group.}
        positions_b64: {type: string, contentEncoding: base64}
        journals: {type: string, description: The folder of its journals.}
        journals_b64: {type: string, contentEncoding: base64}
        effects: {type: array, items: {type: string}, description: The prefixes that its handler writes. Absent if they are unknown.}
        effects_b64: {type: array, items: {type: string}, description: Those that are not valid UTF-8.}
        id: {type: string, description: Absent for a group of 0.9.0 that no newer worker has adopted.}
        state: {type: string, description: "`starting`, `active`, `rolling_back` or `deleting`. Workers wait unless it is `active`."}
        version: {$ref: "#/components/schemas/Version"}
    ListPage:
      type: object
      required: [items]
      properties:
        items:
          type: array
          items: {$ref: "#/components/schemas/Item"}
        prefixes: {type: array, items: {type: string}, description: With a delimiter.}
        prefixes_b64: {type: array, items: {type: string}, description: Those that are not valid UTF-8.}
        next_cursor: {type: string, description: Absent on the last page.}
        misfits: {$ref: "#/components/schemas/Misfits"}
    Index:
      description: A definition has `prefix`, or `prefix_b64` if that is not valid UTF-8, or else `all_keys`. It never changes.
      type: object
      required: [fields]
      anyOf:
        - required: [prefix]
        - required: [prefix_b64]
        - required: [all_keys]
      properties:
        name: {type: string, description: A request may leave it out.}
        prefix: {type: string, description: "The beginning of the keys of all records. From feature level 18, it may be empty only with `all_keys`."}
        prefix_b64: {type: string, contentEncoding: base64}
        all_keys: {type: boolean, description: Every key is a record. It excludes a prefix that is not empty.}
        fields:
          description: Records sort by the first field, then by the next, and last by key. A field that is absent or null sorts first.
          type: array
          minItems: 1
          maxItems: 4
          items:
            type: object
            required: [field]
            properties:
              field: {type: string, description: "A JSON Pointer, such as `/created`."}
              type:
                type: string
                enum: [text, number, decimal, time, boolean]
                default: text
                description: >-
                  Texts compare by their UTF-8 bytes, numbers by their exact value, and times (RFC 3339, with `Z` or an offset) by their
                  instant. `decimal` also takes a string that contains only a number. A value of another type makes its record a misfit, and
                  sorts after all values.
              optional:
                type: boolean
                description: >-
                  Without it, a new index is refused if none of at least 20 sampled records has the field. It is no part of the definition.
    IndexStatus:
      allOf:
        - $ref: "#/components/schemas/Index"
        - type: object
          required: [name, bytes, building, misfits]
          properties:
            bytes: {type: integer, minimum: 0, description: "The size of one replica of its entries, before compression."}
            building:
              type: object
              additionalProperties: {type: integer, minimum: 0, maximum: 99}
              description: Each running node that lacks the index, with its progress in percent. The index is ready if there is none.
            misfits: {type: integer, minimum: 0, maximum: 1000, description: "The records whose fields do not fit their types, up to 1,000."}
    IndexQuery:
      description: A value that does not fit the type of its field gets 400.
      type: object
      additionalProperties: false
      properties:
        equal: {type: array, maxItems: 4, items: {}, description: The values of the leading fields. Null finds the records that lack a field.}
        start: {description: "The inclusive lower bound of the next field, also in reverse. No range includes null. A text has at most 256 bytes. It must not be above `end`."}
        end: {description: The exclusive upper bound of that field.}
        misfits: {type: boolean, description: "Selects only the misfits, in the order of their keys. It excludes `equal`, `start` and `end`."}
        where: {$ref: "#/components/schemas/Where"}
        on_misfits: {$ref: "#/components/schemas/OnMisfits"}
        reverse: {type: boolean}
        keys_only: {type: boolean}
        limit: {type: integer, minimum: 1, maximum: 1000, default: 100}
        cursor:
          type: string
          description: >-
            The `next_cursor` of the previous page, from any node. It needs the same `where` again, and keeps the selection, `reverse` and
            `keys_only`. The cursor of a dropped index gets 400.
        timeout: {type: string, description: "A duration from 1ms to 60s, such as `2s`."}
    QueryPage:
      description: It has the `prefix` of the index, or `prefix_b64` if that is not valid UTF-8.
      type: object
      required: [items]
      properties:
        items:
          type: array
          items: {$ref: "#/components/schemas/Item"}
        next_cursor: {type: string, description: Absent on the last page.}
        misfits: {$ref: "#/components/schemas/Misfits"}
        prefix: {type: string}
        prefix_b64: {type: string, contentEncoding: base64}
    FieldType: {type: string, enum: [text, number, decimal, time, boolean]}
    Where:
      description: Conditions that must all hold. Each has one test, which is `in`, `exists`, or a range with `start`, `end` or both.
      type: array
      maxItems: 16
      items:
        type: object
        additionalProperties: false
        required: [field]
        properties:
          field: {type: string, description: A JSON Pointer. Its default type is `text`.}
          type: {$ref: "#/components/schemas/FieldType"}
          in: {type: array, minItems: 1, maxItems: 100, items: {}, description: The field equals one of these. Null also finds an absent field.}
          start: {description: The inclusive lower bound. No range includes null.}
          end: {description: The exclusive upper bound.}
          exists: {type: boolean, description: "The member is present, even as null, or it is absent."}
    OnMisfits:
      description: >-
        What happens if a record might match, but a field that the request uses does not fit its type. `fail` gives 409, and is the default
        of totals. `report` gives the result without these records, and is the default of listings and queries.
      type: string
      enum: [fail, report]
    Misfits:
      description: The misfits that might match. A page has only those that no earlier page has reported.
      type: object
      required: [count]
      properties:
        count: {type: integer, minimum: 1, maximum: 1000}
        key: {type: string, description: The key of one of them.}
        key_b64: {type: string, contentEncoding: base64}
    ListRequest:
      description: The parameters of `GET /v1/kv`, and a filter. `where` excludes a delimiter, and a cursor needs the same `where` again.
      type: object
      additionalProperties: false
      properties:
        prefix: {type: string}
        prefix_b64: {type: string, contentEncoding: base64}
        start: {type: string}
        start_b64: {type: string, contentEncoding: base64}
        end: {type: string}
        end_b64: {type: string, contentEncoding: base64}
        delimiter: {type: string}
        delimiter_b64: {type: string, contentEncoding: base64}
        reverse: {type: boolean}
        keys_only: {type: boolean}
        consistency: {type: string, enum: [linearizable, snapshot]}
        limit: {type: integer, minimum: 1, maximum: 1000}
        cursor: {type: string}
        timeout: {type: string, description: "A duration from 1ms to 60s, such as `2s`."}
        where: {$ref: "#/components/schemas/Where"}
        on_misfits: {$ref: "#/components/schemas/OnMisfits"}
    TotalsRequest:
      description: It selects keys as a listing does, or with `index` a range of that index as a query does.
      type: object
      additionalProperties: false
      properties:
        prefix: {type: string}
        prefix_b64: {type: string, contentEncoding: base64}
        index: {type: string}
        equal: {type: array, maxItems: 4, items: {}, description: The values of the leading fields of the index.}
        start: {description: "The inclusive lower bound: a whole key, or with `index` a value of the next field."}
        start_b64: {type: string, contentEncoding: base64}
        end: {description: The exclusive upper bound.}
        end_b64: {type: string, contentEncoding: base64}
        where: {$ref: "#/components/schemas/Where"}
        on_misfits: {$ref: "#/components/schemas/OnMisfits"}
        group_by: {type: array, maxItems: 4, items: {$ref: "#/components/schemas/TotalsField"}, description: The default type is `text`.}
        of: {type: array, maxItems: 8, items: {$ref: "#/components/schemas/TotalsField"}, description: The default type is `number`.}
        timeout: {type: string, description: "A duration from 1ms to 60s, which is the default."}
    TotalsField:
      type: object
      additionalProperties: false
      required: [field]
      properties:
        field: {type: string, description: A JSON Pointer.}
        type: {$ref: "#/components/schemas/FieldType"}
    TotalsValue: {type: [string, number, boolean, "null"]}
    Totals:
      description: Numbers have no exponent and no trailing zeros in their fraction. Parse them as decimals. Times are in UTC.
      type: object
      required: [groups, scanned]
      properties:
        groups:
          description: They sort as in an index. Without `group_by` there is exactly one, even if it is empty.
          type: array
          items:
            type: object
            required: [by, count, of]
            properties:
              by: {type: array, items: {$ref: "#/components/schemas/TotalsValue"}, description: The values of the fields in `group_by`.}
              count: {type: integer}
              of:
                type: array
                items:
                  type: object
                  required: [count, min, max]
                  properties:
                    count: {type: integer, description: "The number of values that are not null. If it is 0, the other members are null."}
                    sum: {type: [number, "null"], description: Only for the types `number` and `decimal`.}
                    min: {$ref: "#/components/schemas/TotalsValue"}
                    max: {$ref: "#/components/schemas/TotalsValue"}
        scanned: {type: integer, description: "The number of selected records, before the filter."}
        misfits: {$ref: "#/components/schemas/Misfits"}
        prefix: {type: string, description: "That of the index, if the request has one."}
        prefix_b64: {type: string, contentEncoding: base64}
    WatchPosition:
      type: object
      required: [cursor]
      properties:
        cursor: {type: string, description: Opaque; the same as the id of the event.}
    WatchChange:
      description: Keys and values are strings if they are valid UTF-8; otherwise the `_b64` member has them in standard base64.
      type: object
      required: [version]
      oneOf:
        - required: [key]
        - required: [key_b64]
      properties:
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        value: {type: string, description: Of a put. Absent if it is over 64 KiB and was replaced since.}
        value_b64: {type: string, contentEncoding: base64}
        version: {$ref: "#/components/schemas/Version"}
        ttl_ms: {type: integer, minimum: 1, description: "Of a put: the key's TTL at the time of the put, in milliseconds. Absent if the key does not expire."}
        txn: {type: string, description: The id of the transaction that made the change.}
    Cluster:
      type: object
      required: [cluster_id, epoch, partitions, replication, nodes]
      properties:
        cluster_id: {type: string}
        epoch: {type: integer}
        partitions: {type: integer}
        replication: {type: integer}
        nodes:
          type: array
          items: {$ref: "#/components/schemas/Node"}
        upgrade: {$ref: "#/components/schemas/Upgrade", description: Missing while the node has no replica of the cluster's metadata.}
    Upgrade:
      type: object
      description: The feature level of the cluster. Builds that do not support it cannot be members.
      required: [level]
      properties:
        level: {type: integer}
        next_level: {type: integer, description: The level that follows after rises_in_ms.}
        rises_in_ms: {type: integer, description: "Until then, nodes can return to the previous build."}
        held: {type: boolean, description: An operator has forbidden to raise the level.}
        waits_for: {type: array, items: {type: string}, description: Names of nodes whose builds support no higher level.}
    Node:
      type: object
      required: [id, name, state, alive, http, zone, weight, replicas, leaders]
      properties:
        id: {type: string}
        name: {type: string}
        state: {type: string, enum: [joining, active, draining, left]}
        alive: {type: boolean, description: According to gossip.}
        http: {type: string, description: host:port of the node's client API}
        zone: {type: string}
        weight: {type: integer}
        replicas:
          type: integer
          description: Replicas that the node has now, complete and with a vote. A drained node has them until others have replaced them.
        leaders: {type: integer}
        build: {type: string, description: The node's version of ringkv.}
        security:
          type: string
          description: >-
            How the node is secured: "off", or "accept", "send" or "on", followed by the IDs of its secrets, of which the first one signs.
            Missing if the node is not reached.
          example: on 7c653c66 1f0e9a3b
    TokenRequest:
      description: From feature level 18, an empty prefix gets 400. The token shows a permission for all keys as the empty prefix.
      type: object
      required: [name]
      properties:
        name: {type: string, maxLength: 64}
        read: {type: array, items: {type: string}, description: Prefixes of keys and lock names that the bearer may read.}
        write: {type: array, items: {type: string}, description: Prefixes of keys and lock names that the bearer may write.}
        append:
          type: array
          items: {type: string}
          description: >-
            Prefixes of journals to which the bearer may append, without `read` and `write`. Without `write`, an append with a `ttl`, or to
            a key that ends in `/` and 19 digits, returns 403.
        read_all: {type: boolean, description: The bearer may read all keys and locks. It excludes `read`.}
        write_all: {type: boolean, description: The bearer may write all keys and locks. It excludes `write`.}
        append_all: {type: boolean, description: The bearer may append to all journals. It excludes `append`.}
        monitor: {type: boolean, description: Metrics and moves.}
        backup:
          type: boolean
          description: >-
            Backups, backups of changes, and the reports of archives. A backup contains all keys, whatever `read` says.
        admin: {type: boolean, description: Everything.}
        ttl: {type: string, description: "A duration such as 720h; without it, the token does not expire."}
        max_work: {$ref: "#/components/schemas/MaxWork"}
    TokenLimit:
      type: object
      required: [max_work]
      properties:
        max_work: {$ref: "#/components/schemas/MaxWork"}
    MaxWork:
      type: integer
      minimum: 0
      maximum: 1000000000
      description: Units of work a second that each node allows the token, or 0 for no limit. A unit is about 30 µs of CPU time.
    Token:
      type: object
      required: [id, name, read, write, monitor, admin]
      properties:
        id: {type: string}
        name: {type: string}
        token: {type: string}
        read: {type: array, items: {type: string}}
        write: {type: array, items: {type: string}}
        append: {type: array, items: {type: string}}
        monitor: {type: boolean}
        backup: {type: boolean}
        admin: {type: boolean}
        expires_in_ms: {type: integer}
        max_work: {$ref: "#/components/schemas/MaxWork"}
    Tokens:
      type: object
      required: [tokens]
      properties:
        tokens:
          type: array
          items: {$ref: "#/components/schemas/Token"}
    Health:
      type: object
      required: [state, summary, problems, checks]
      properties:
        state: {type: string, enum: [ok, warning, outage]}
        summary: {type: string}
        effect: {type: string, description: On clients.}
        problems:
          type: array
          items:
            type: object
            required: [code, state, since, summary, effect, steps]
            properties:
              code:
                type: string
                description: >-
                  no_quorum, no_leader, restoring, no_metadata_quorum, node_down, node_silent, few_replicas, unequal_replicas,
                  damaged_replicas, disk_space, slow_fsync, sick_node, refused_writes, certificate, mixed_versions, job_failing,
                  cpu_throttled, metadata_behind, archive_failing, archive_behind, wrong_address, redis_hangups, vacuum_failed,
                  busy_client, suspended, standby_behind, standby_failing, group_behind, group_stopped, too_many_groups,
                  standby_clock, standby_promoting, standby_undoing, vital_zone, missing_zone, no_connection,
                  slowed_writes, refused_connections, index_unavailable, index_at_risk, index_stalled and misfits_met. Later
                  versions may have more.
              state: {type: string, enum: [warning, outage]}
              subject: {type: string, description: "Name of the node that it is about, if it is about one."}
              since: {type: string, format: date-time}
              summary: {type: string}
              effect: {type: string}
              steps:
                type: array
                items:
                  type: object
                  required: [text]
                  properties:
                    text: {type: string}
                    action: {type: string, description: "The ringkv command that does it: `remove n3`, `drain n3`, `drain n3 --undo`."}
        checks:
          type: array
          items:
            type: object
            required: [code, state, summary]
            properties:
              code:
                type: string
                description: >-
                  leaders, nodes, replicas, disk_space, fsync, refused_writes, replica_check, certificates, versions, and sick_nodes, archives,
                  indexes, vacuum and consumer_groups while there are any. One that can't be made is missing. partitions is a note, present while
                  there are too few partitions for the nodes. denied_requests is a note too, present for an hour after a request got
                  401 or 403.
              state: {type: string, enum: [ok, warning, outage]}
              summary: {type: string, description: "A few words, as `64 of 64 partitions`."}
        consumer_groups:
          type: array
          description: The last report of each group, by positions. Absent if there is none, and while the cluster refuses clients.
          items:
            type: object
            required: [lag_ms, max_lag_ms, workers, failing, stopped]
            properties:
              positions: {type: string}
              positions_b64: {type: string, description: In place of `positions` if that is no UTF-8.}
              lag_ms: {type: integer, description: Includes the time since the report.}
              max_lag_ms: {type: integer}
              workers: {type: integer, description: "0 if the report is older than 15 s, or than `max_lag_ms`."}
              failing: {type: integer}
              stopped: {type: integer}
    Stats:
      type: object
      required: [step_ms, end, nodes, all]
      properties:
        step_ms: {type: integer}
        end: {type: string, format: date-time, description: Of the last step.}
        nodes:
          type: array
          items: {$ref: "#/components/schemas/NodeStats"}
        all: {$ref: "#/components/schemas/LoadStats"}
    NodeStats:
      type: object
      required: [name, answers]
      properties:
        name: {type: string}
        answers: {type: boolean}
        requests: {type: array, items: {type: [number, "null"]}, description: "Requests for keys, transactions and locks in each step."}
        errors: {type: array, items: {type: [number, "null"]}, description: "Those with a status of 500 or more."}
        p50_ms: {type: array, items: {type: [number, "null"]}, description: Of requests for single keys and of transactions.}
        p99_ms: {type: array, items: {type: [number, "null"]}}
        fsync_p99_ms: {type: array, items: {type: [number, "null"]}, description: Of the raft log.}
        disk_free_bytes: {type: integer}
        data_bytes: {type: integer, description: Disk space that the storage takes.}
    LoadStats:
      type: object
      required: [requests, errors, p50_ms, p99_ms, fsync_p99_ms, disk_free_bytes, data_bytes]
      properties:
        requests: {type: array, items: {type: [number, "null"]}, description: "Requests for keys, transactions and locks in each step."}
        errors: {type: array, items: {type: [number, "null"]}, description: "Those with a status of 500 or more."}
        p50_ms: {type: array, items: {type: [number, "null"]}, description: Of requests for single keys and of transactions.}
        p99_ms: {type: array, items: {type: [number, "null"]}}
        fsync_p99_ms: {type: array, items: {type: [number, "null"]}, description: Of the raft log.}
        disk_free_bytes: {type: integer}
        data_bytes: {type: integer, description: Disk space that the storage takes.}
    Hot:
      type: object
      required: [partitions, keys, locks, transactions]
      properties:
        partitions:
          type: array
          items:
            type: object
            properties:
              id: {type: integer}
              requests_per_second: {type: number}
              keys: {type: integer}
              bytes: {type: integer, description: Of keys and values.}
        keys:
          type: array
          description: "The most contended first, then the most requested."
          items:
            type: object
            properties:
              key: {type: string}
              key_b64: {type: string, contentEncoding: base64}
              requests_per_second: {type: number, description: "In the last 10 seconds, estimated from one request in 16. 0 if there were few."}
              conflicts_per_minute: {type: number, description: "Requests that waited for a transaction with the key or for their turn on it, or were refused because of it."}
              wait_p99_ms: {type: number, description: Of these.}
        locks:
          type: array
          description: "That somebody holds, the longest queue first."
          items:
            type: object
            properties:
              name: {type: string}
              name_b64: {type: string, contentEncoding: base64}
              owner: {type: string}
              ttl_ms: {type: integer}
              waiting: {type: integer}
        transactions:
          type: array
          description: "Undecided for more than a second, the oldest first."
          items:
            type: object
            properties:
              id: {type: string}
              age_ms: {type: integer}
              waits_for: {type: string, description: The key or the lock for which it waits. Missing if it waits for none or the caller may not read it.}
              waits_for_b64: {type: string, contentEncoding: base64}
              blocked_by: {type: string, description: The transaction that holds it.}
        clients:
          type: array
          description: "The 20 that cause the most work on all nodes, over HTTP and the Redis port, the busiest first."
          items:
            type: object
            properties:
              name:
                type: string
                description: >-
                  Of its token, else its IP address. With the cluster's secret, `operator@` and the address. The name that the client
                  gives itself follows in parentheses, as in `shop (checkout)`. A node tracks 32 such names for each token or address,
                  and 256 in all.
              share:
                type: number
                description: >-
                  Its part of the work of all clients, from 0 to 1. Work is an estimate of CPU time from requests, keys, bytes and
                  the instructions of scripts.
              requests_per_second: {type: number, description: "Each Redis command is one, and so is a batch."}
              keys_per_second: {type: number, description: "That were read, listed or written."}
              bytes_per_second: {type: number, description: Of these keys and their values.}
              work_per_second: {type: number, description: At the node where it has the most.}
              max_work: {$ref: "#/components/schemas/MaxWork"}
              wait_ms: {type: number, description: The mean time that its requests have waited for admission or for its limit.}
        silent_nodes: {type: array, items: {type: string}, description: "Members that did not answer. Their clients and keys are missing."}
    Replication:
      type: object
      required: [replicas]
      properties:
        replicas: {type: integer, minimum: 1, maximum: 9, description: Of each partition.}
    Loss:
      type: object
      required: [partition, keys, kept_keys]
      properties:
        partition: {type: integer, description: 65535 is the cluster's metadata.}
        refusal: {type: string, description: "Why the loss cannot be accepted now, and what helps. The other members are then 0 or absent."}
        id: {type: string, description: Changes with what is lost.}
        keys: {type: integer, description: How many keys become absent.}
        kept_keys: {type: integer}
        salvage_keys: {type: integer, description: "About how many of `keys` `ringkv salvage` would save, some with older values. Only in a preview."}
        ranges:
          type: array
          description: "They contain the lost keys, and may contain others. Each is from its start on and before its end. An absent bound is none."
          items:
            type: object
            properties:
              start_b64: {type: string, contentEncoding: base64}
              end_b64: {type: string, contentEncoding: base64}
        more_ranges: {type: boolean, description: The list of ranges is cut.}
        locks: {type: boolean, description: Held locks may become free.}
        idempotency_keys: {type: boolean, description: A retried request may be executed again.}
        transactions: {type: boolean, description: Transactions under way may take effect in other partitions only.}
        outdated: {type: array, items: {type: string}, description: "Nodes whose replicas are not used, since they are outdated or being removed."}
    PlanRequest:
      type: object
      description: Nodes are given by name. It needs a list that is not empty, `replicas`, or `regroup`.
      properties:
        add:
          type: array
          items:
            type: object
            required: [name]
            properties:
              name: {type: string, maxLength: 64}
              zone: {type: string}
              weight: {type: integer, minimum: 1, maximum: 1000, default: 1}
        drain: {type: array, items: {type: string}}
        remove: {type: array, items: {type: string}}
        replicas: {type: integer, minimum: 1, maximum: 9, description: "The number of replicas, after the nodes have changed. It is refused as by `PUT /v1/admin/replicas`."}
        regroup: {type: boolean, description: "What `POST /v1/admin/regroup` would do. It is refused as that is, and together with other changes."}
    Coupling:
      type: object
      description: How much the nodes that hold replicas depend on each other. Missing for a single node.
      required: [peers, pairs, dangerous_pairs]
      properties:
        peers: {type: number, description: Mean number of nodes with which a node exchanges the raft messages of partitions.}
        pairs: {type: integer, description: All pairs of these nodes.}
        dangerous_pairs: {type: integer, description: Pairs without which some partition has no majority.}
    Plan:
      type: object
      required: [moves, leaders, replicas_moved, least_possible, bytes, nodes, warnings]
      properties:
        moves:
          type: array
          items:
            type: object
            required: [partition]
            properties:
              partition: {type: integer}
              from: {type: string, description: Missing if the partition gets more replicas.}
              to: {type: string, description: Missing if it gets fewer.}
        leaders: {type: array, items: {type: string}, description: Of each partition.}
        replicas_moved: {type: integer}
        least_possible: {type: integer, description: Replicas that any placement with these numbers would have to move.}
        bytes: {type: integer}
        index_bytes:
          type: integer
          description: Size of the entries of indexes that the receivers build. They take disk space, but are not copied. Absent if 0.
        seconds: {type: number}
        nodes:
          type: array
          items:
            type: object
            required: [name, replicas, leaders]
            properties:
              name: {type: string}
              replicas: {type: integer}
              leaders: {type: integer}
        warnings: {type: array, items: {type: string}}
        note: {type: string, description: Present if there would be too few partitions for the nodes.}
        before: {$ref: "#/components/schemas/Coupling"}
        after: {$ref: "#/components/schemas/Coupling"}
    Moves:
      type: object
      required: [moves]
      properties:
        moves:
          type: array
          items: {$ref: "#/components/schemas/Move"}
    Move:
      type: object
      required: [partition, from, to]
      properties:
        partition: {type: integer}
        from: {type: array, items: {type: string}, description: "Nodes that have a replica, complete or not."}
        to: {type: array, items: {type: string}, description: Nodes of the placement.}
        step: {type: string, description: "What happens now, in a few words. Missing if the partition's leader has not reported it, like all that follows."}
        waits_for: {type: string, description: "Why nothing happens. Missing if something does."}
        to_node: {type: string, description: Gets the next replica. Missing while an old one is being removed.}
        bytes_done: {type: integer}
        bytes: {type: integer, description: Of the partition's keys and values.}
        bytes_per_second: {type: integer}
        seconds_left: {type: number, description: Until to_node has the data. Missing if it is not known.}
    Ring:
      type: object
      required: [epoch, hash, partitions]
      properties:
        epoch: {type: integer}
        hash: {type: string, enum: [xxh64]}
        partitions:
          type: array
          items: {$ref: "#/components/schemas/Partition"}
    Partition:
      type: object
      required: [id, replicas, leader]
      properties:
        id: {type: integer}
        replicas: {type: array, items: {type: string}, description: Names of the nodes that have a replica now.}
        leader: {type: string, description: Empty if unknown.}
    Location:
      type: object
      required: [partition, replicas, leader]
      oneOf:
        - required: [key]
        - required: [key_b64]
      properties:
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        partition: {type: integer}
        replicas: {type: array, items: {type: string}}
        leader: {type: string, description: Empty if unknown.}
    State:
      type: object
      required: [status]
      properties:
        status: {type: string, enum: [alive, ready]}
    Batch:
      type: object
      required: [ops]
      additionalProperties: false
      properties:
        ops: {type: array, maxItems: 1024, items: {$ref: "#/components/schemas/BatchOp"}}
        timeout: {type: string, description: "Time limit of each operation: a Go duration, 1ms to 60s. The default is that of single requests."}
    TxnBatch:
      type: object
      required: [txns]
      additionalProperties: false
      properties:
        txns:
          type: array
          maxItems: 256
          items:
            type: object
            required: [txn]
            additionalProperties: false
            properties:
              txn: {$ref: "#/components/schemas/Txn"}
              idempotency_key:
                type: string
                minLength: 1
                maxLength: 256
                description: |
                  As the header `Idempotency-Key`, but only printable ASCII without a space at either end. The key is bound to the bytes
                  of `txn`, from its first brace to its last. A single request with exactly that body is the same request.
    BatchOp:
      type: object
      required: [op]
      additionalProperties: false
      oneOf:
        - required: [key]
        - required: [key_b64]
      properties:
        op: {type: string, enum: [get, put, delete]}
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        if_version:
          type: integer
          minimum: 0
          description: "put, delete: the version that the key must have, 0 if it must be absent. It needs the permission to read."
        value: {type: string, description: "put: required, or value_b64 or json. This and the following are as in a transaction."}
        value_b64: {type: string, contentEncoding: base64}
        json: {description: "put: any JSON value in place of value."}
        content_type: {type: string, minLength: 1, maxLength: 540}
        content_type_b64: {type: string, contentEncoding: base64}
        ttl: {type: string}
        keepttl: {type: boolean}
    BatchResults:
      type: object
      required: [results]
      properties:
        results: {type: array, items: {$ref: "#/components/schemas/BatchResult"}}
    BatchResult:
      description: The result of an operation. One that has failed has a `code`, and the members of a problem that apply.
      type: object
      required: [status]
      oneOf:
        - required: [key]
        - required: [key_b64]
      properties:
        index: {type: integer, minimum: 0, description: Of the operation; only in a stream.}
        status: {type: integer, description: The status that the single request would have got.}
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        version: {type: integer, minimum: 0, description: "Of the key or of its deletion, even after 412. 0 if the key did not exist."}
        value: {type: string, description: get}
        value_b64: {type: string, contentEncoding: base64}
        content_type: {type: string, description: get}
        content_type_b64: {type: string, contentEncoding: base64}
        content_encoding: {type: string, description: "get, if one is stored"}
        ttl_ms: {type: integer, minimum: 1, description: "get, if the key expires"}
        existed: {type: boolean, description: delete}
        code: {type: string}
        detail: {type: string}
        retryable: {type: boolean}
        outcome: {type: string, enum: [committed, aborted, unknown], description: "Only of a put or a delete. Nodes never send `committed`."}
        limit: {type: integer}
    Txn:
      type: object
      required: [then]
      additionalProperties: false
      properties:
        if:
          type: array
          description: All must hold.
          items: {$ref: "#/components/schemas/TxnCondition"}
        then:
          type: array
          description: Runs if all conditions hold. May be empty if there is a condition.
          items: {$ref: "#/components/schemas/TxnOp"}
        else:
          type: array
          description: Runs if a condition does not hold. Without it, the status is then 412.
          items: {$ref: "#/components/schemas/TxnOp"}
        managed:
          type: boolean
          default: false
          description: |
            Lets all operations create, change and delete protected keys. It is for tools that keep the rules of consumer groups. The
            usual permissions apply. A protected key gets no TTL. Since feature level 18.
        protocol:
          type: string
          enum: [auto, 2pc, 3pc]
          default: auto
          description: |
            `auto`: the votes are the commit record; `2pc`: one partition stores an explicit decision record; `3pc`: with a
            pre-commit round, so that locks are not kept while a partition is unavailable.
        timeout: {type: string, default: 5s, description: "Go duration, 1ms to 60s, for all attempts. A response with an unknown outcome may arrive 2 s later.", example: 2s}
    TxnCondition:
      description: Tests one property of a key, the token of a lock, or the number of keys in a range.
      type: object
      additionalProperties: false
      oneOf:
        - required: [key]
        - required: [key_b64]
        - required: [lock, token]
        - required: [lock_b64, token]
        - required: [prefix, count]
        - required: [prefix_b64, count]
      properties:
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        version: {type: integer, minimum: 0, maximum: 9007199254740991, description: "The key has this version; 0: it does not exist."}
        exists: {type: boolean}
        value: {type: string, description: The key has exactly this value.}
        value_b64: {type: string, contentEncoding: base64}
        content_type: {type: string, minLength: 1, maxLength: 540, description: "The key exists, and has exactly this media type. That of a journal's counter contains the journal's ID. Since feature level 18."}
        field:
          type: string
          description: >-
            A JSON Pointer (RFC 6901) of 1 to 16 steps and up to 256 bytes, such as `/status`. With it, `json`, `exists`, `min` and
            `max` test that member. A member that is null exists, and an absent key has no members. If the value is not JSON, every
            condition with a field is false, even `"exists":false`.
        json:
          type: [string, integer, boolean, "null"]
          description: "The field equals this. Strings are compared after unescaping. Integers have 64 bits; `1.0` and `1e3` are none."
        min: {type: integer, format: int64, description: "The value, or its field, is an integer of at least this. What is absent counts as 0."}
        max: {type: integer, format: int64, description: "The value, or its field, is an integer of at most this. It can be combined with min."}
        lock: {type: string, description: The lock with this name is held with token.}
        lock_b64: {type: string, contentEncoding: base64}
        token: {type: integer, minimum: 1, maximum: 9007199254740991}
        prefix: {type: string, description: "Of a range, in place of a key. It must contain a complete `{tag}`."}
        prefix_b64: {type: string, contentEncoding: base64}
        start: {type: string, description: "First key of the range, inclusive. A whole key: it must begin with the prefix, or be a beginning of it. It must not be above `end`. Only in a list may it be empty."}
        start_b64: {type: string, contentEncoding: base64}
        end: {type: string, description: "End of the range, exclusive. A whole key: it must begin with the prefix, or be an open end such as `~`. Only in a list may it be empty."}
        end_b64: {type: string, contentEncoding: base64}
        count:
          description: The range has from min to max keys.
          type: object
          additionalProperties: false
          minProperties: 1
          properties:
            min: {type: integer, minimum: 0, maximum: 1000}
            max: {type: integer, minimum: 0, maximum: 1000}
    TxnOp:
      type: object
      required: [op]
      additionalProperties: false
      oneOf:
        - required: [key]
        - required: [key_b64]
        - required: [prefix]
        - required: [prefix_b64]
      properties:
        op: {type: string, enum: [get, put, delete, add, touch, list, append, patch]}
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        value: {type: string, description: "put: required, or value_b64 or json."}
        value_b64: {type: string, contentEncoding: base64}
        json: {description: "put: any JSON value in place of value. It is stored without white space, as `application/json`."}
        content_type: {type: string, minLength: 1, maxLength: 540, description: "put: the media type of value, as in the header of a PUT: up to 256 bytes, and as many for a ringkv-content-encoding. The default is application/octet-stream."}
        content_type_b64: {type: string, contentEncoding: base64}
        ttl:
          type: string
          description: >-
            Go duration, 1ms to 87600h. put: without ttl and keepttl, the key does not expire. touch: the new TTL; without it, the
            key does not expire. add: the TTL of a key that was absent.
        keepttl: {type: boolean, description: "put: keep the current TTL of the key. It cannot be combined with ttl."}
        managed: {type: boolean, description: "put: as `managed` of the transaction, but for this operation alone."}
        by: {type: integer, format: int64, description: "add: required. The value is a 64-bit decimal number; an absent key counts as 0. The TTL stays."}
        min: {type: integer, format: int64, description: "add: lower bound of the sum."}
        max: {type: integer, format: int64, description: "add: upper bound of the sum."}
        field:
          type: string
          description: >-
            add: a JSON Pointer (RFC 6901) to the member to add to, such as `/stock`. An absent member of an existing object counts
            as 0. It cannot be combined with ttl.
        include:
          type: object
          maxProperties: 16
          additionalProperties: {type: string, minLength: 1}
          description: >-
            append: members to add to `json`, which must be an object. Each names a key with the tag of the journal, and gets its
            JSON value as the earlier operations have left it, or null if the key is absent.
          example: {balance: "acct/{7}"}
        stamp:
          type: string
          minLength: 1
          description: >-
            append: the name of a last member to add to `json`. It gets the wall clock of the receiving node, such as
            `2026-05-04T09:30:00.123Z`. Stamps are usually out of order by at most the timeout plus the skew of clocks.
        prefix: {type: string, description: "Of a range, in place of a key. It must contain a complete `{tag}`."}
        prefix_b64: {type: string, contentEncoding: base64}
        start: {type: string, description: "First key of the range, inclusive. A whole key: it must begin with the prefix, or be a beginning of it. It must not be above `end`. Only in a list may it be empty."}
        start_b64: {type: string, contentEncoding: base64}
        end: {type: string, description: "End of the range, exclusive. A whole key: it must begin with the prefix, or be an open end such as `~`. Only in a list may it be empty."}
        end_b64: {type: string, contentEncoding: base64}
        limit: {type: integer, minimum: 1, maximum: 1000, description: "list, delete: the first so many keys of the range. Without it, list returns 100 and delete removes all."}
        keys_only: {type: boolean, description: "list: omit values."}
      description: |
        `touch` gives a key another TTL and keeps the rest. It fails the transaction if the key is absent.
        `list` needs a range, and `delete` takes a key or a range. Without `limit`, a range of more than 1,000 keys fails
        the transaction with `too_many`.

        `append` takes `value`, `value_b64`, `json`, `content_type` and `ttl` as `put` does; they apply to the entry. Its `key` has a
        complete `{tag}` and at most 1,004 bytes. It fails with `exists` rather than replace a key. A name must not occur twice among
        the members of `json`, `include` and `stamp`.

        `patch` applies `json`, a JSON Merge Patch (RFC 7396), to a stored object. `patch` and `add` with `field` keep the TTL, the
        content type, and the bytes of all members that they do not name. They fail with `absent` rather than create the key, with
        `not_json` if its value is not JSON, and with `too_large` beyond the size of a value or 128 levels. From feature level 18,
        a patch fails with `replaces_array` if it would replace an array by an object with only numeric names.
    TxnResult:
      type: object
      required: [txn, committed, branch, results, protocol, partitions, attempts]
      properties:
        txn: {type: string, description: The transaction's id.}
        committed: {type: boolean, const: true}
        branch: {type: string, enum: [then, else]}
        results:
          type: array
          description: One for each operation of the branch, in order.
          items: {$ref: "#/components/schemas/TxnOpResult"}
        protocol: {type: string, enum: [1pc, auto, 2pc, 3pc], description: The protocol that was used; 1pc if one partition took part.}
        partitions:
          type: array
          description: Participating partitions, ascending.
          items: {type: integer}
        attempts: {type: integer, minimum: 1}
        results_truncated:
          type: boolean
          description: |
            This is a stored response without its results, because they were larger than 2 MiB. The transaction is
            committed; read again what it has read.
    TxnOpResult:
      description: |
        A get or an add returns the key, its value and its version; a put or a touch returns the key and its version. A delete, and a
        get of an absent key, return the key and `"exists":false`. A list returns `items`, and a delete of a range `deleted`.
        An append returns the key of its journal, the number of the entry as `value`, and the version of both. A patch returns the
        key and its version. The `value` of an add with `field` is the new number.
      type: object
      oneOf:
        - required: [key]
        - required: [key_b64]
        - required: [items]
        - required: [deleted]
      properties:
        items:
          type: array
          description: In byte order. Each has its key, its version and, without `keys_only`, its value.
          items: {$ref: "#/components/schemas/Item"}
        deleted: {type: integer, minimum: 0, description: Number of deleted keys.}
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        value: {type: string}
        value_b64: {type: string, contentEncoding: base64}
        version: {$ref: "#/components/schemas/Version"}
        exists: {type: boolean, const: false}
    TxnStatus:
      type: object
      required: [txn, status]
      properties:
        txn: {type: string}
        status: {type: string, enum: [committed, aborted, pending]}
    Problem:
      description: RFC 9457 problem details.
      type: object
      required: [type, title, status, code, retryable]
      properties:
        type: {type: string, format: uri}
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
        code:
          type: string
          description: Existing codes keep their meaning; new ones may be added. The examples are all codes of this build.
          examples:
            - invalid_request
            - not_found
            - no_route
            - method_not_allowed
            - request_timeout
            - conflict
            - condition_failed
            - too_large
            - internal
            - corrupt
            - unavailable
            - overloaded
            - not_ready
            - unknown_outcome
            - disk_full
            - txn_not_found
            - idempotency_in_flight
            - idempotency_key_reused
            - lock_held
            - lock_lost
            - lock_not_found
            - node_not_found
            - last_node
            - name_taken
            - unauthorized
            - forbidden
            - replicas_refused
            - regroup_refused
            - vacuum_refused
            - give_up_refused
            - change_under_way
            - old_builds
            - upgrade_pending
            - wrong_cluster
            - restoring
            - suspended
            - not_empty
            - would_repeat
            - restore_incomplete
            - other_history
            - index_not_found
            - index_exists
            - index_building
            - misfits
            - cursor_too_old
            - too_many_requests
            - protected
            - not_a_journal
            - not_json
            - replaces_array
            - unsupported_media_type
        retryable: {type: boolean, description: "The same request can safely be retried, and may then succeed."}
        outcome:
          type: string
          description: Only for errors of PUT, PATCH, DELETE and POST, except 405. Nodes send `aborted` or `unknown`, never `committed`.
          enum: [committed, aborted, unknown]
        where: {type: string, description: The malformed or too large part of the request.}
        limit: {type: integer, description: The limit that was exceeded.}
        actual: {type: integer, description: The actual size.}
        unit: {type: string, description: Unit of limit and actual; bytes if absent.}
        version: {type: integer, minimum: 0, description: "The key's current version, 0 if it does not exist."}
        txn: {type: string, description: "The transaction's id, if it has begun."}
        status_url: {type: string, description: "Path of the transaction's status, on any node."}
        failed:
          type: array
          description: "Of a transaction: all false conditions in order, or the operation that failed."
          items: {$ref: "#/components/schemas/TxnFailure"}
        misfits: {$ref: "#/components/schemas/Misfits"}
        earlier_status:
          type: integer
          description: "Of `idempotency_key_reused`: the status of the earlier request, 412 if it changed nothing. Absent if the node cannot tell."
          enum: [200, 201, 204, 412]
        restored: {$ref: "#/components/schemas/Restored"}
        holder:
          description: The holder of the lock.
          type: object
          required: [owner, ttl_ms]
          properties:
            owner: {type: string}
            ttl_ms: {type: integer, minimum: 1, description: "Remaining TTL, unless the holder renews the lock."}
    Lock:
      description: A lock that is held.
      type: object
      required: [owner, token, ttl_ms]
      oneOf:
        - required: [name]
        - required: [name_b64]
      properties:
        name: {type: string}
        name_b64: {type: string, contentEncoding: base64}
        owner: {type: string}
        token:
          description: The fencing token. It is higher than that of every earlier holder.
          type: integer
          minimum: 1
          maximum: 9007199254740991
        ttl_ms: {type: integer, minimum: 1, description: "The full TTL after an acquisition or renewal. The remaining TTL for GET, and for an acquisition that is retried with its `Idempotency-Key`."}
        waiters: {type: integer, minimum: 0, description: Number of waiting requests; only for GET.}
    LockRequest:
      type: object
      additionalProperties: false
      required: [owner]
      properties:
        owner: {type: string, minLength: 1, maxLength: 256, description: "Shown to others as the holder; 1 to 256 bytes."}
        ttl: {type: string, default: 30s, description: "A Go duration, 100ms to 24h."}
        wait: {type: string, default: 0s, description: "How long to wait while the lock is held: a Go duration, at most 10m."}
    LockRenewal:
      type: object
      additionalProperties: false
      properties:
        ttl: {type: string, description: "A Go duration, 100ms to 24h. The default is the old TTL."}
    TxnFailure:
      description: A false condition or a failed operation.
      type: object
      required: [in, index]
      oneOf:
        - required: [key, version]
        - required: [key_b64, version]
        - required: [lock, token]
        - required: [lock_b64, token]
        - required: [prefix]
        - required: [prefix_b64]
      properties:
        in: {type: string, enum: [if, then, else]}
        index: {type: integer, minimum: 0, description: Index in that section.}
        key: {type: string}
        key_b64: {type: string, contentEncoding: base64}
        version: {type: integer, minimum: 0, description: "Current version of the key, 0 if it does not exist."}
        lock: {type: string}
        lock_b64: {type: string, contentEncoding: base64}
        token: {type: integer, minimum: 0, description: "Token that holds the lock, 0 if it is free."}
        prefix: {type: string}
        prefix_b64: {type: string, contentEncoding: base64}
        count: {type: integer, minimum: 0, description: "Keys in the range of a condition. Counting stops at max + 1."}
        code: {type: string, enum: [bound, overflow, not_a_number, absent, too_many, exists, not_json, too_large, replaces_array], description: Only for an operation.}
        field: {type: string, description: "With `replaces_array`: the JSON Pointer of the array."}
