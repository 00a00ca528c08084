package client

// MergeFrom is how many calls must be under way before the next one queues.
const MergeFrom = mergeFrom
