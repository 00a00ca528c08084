<?php
// want ends the program at a wrong result, with the line of the call.
function want(mixed $got, mixed $want): void
{
    if ($got !== $want) {
        throw new UnexpectedValueException('got ' . json_encode($got) . ', want ' . json_encode($want));
    }
}

// passed counts how many of 20 attempts a limiter allows.
function passed(callable $attempt): int
{
    return count(array_filter(range(1, 20), fn () => $attempt()));
}
