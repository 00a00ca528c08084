package router

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// The encodings that several methods share, for Register.

// EncodeNothing encodes a request that names only a partition.
func EncodeNothing(p ring.PartitionID, _ struct{}) []byte { return AppendPartition(nil, p) }

// DecodeNothing decodes what EncodeNothing wrote.
func DecodeNothing([]byte) (struct{}, error) { return struct{}{}, nil }

// EncodeBytes encodes a request that is encoded already, or has no structure.
func EncodeBytes(p ring.PartitionID, b []byte) []byte {
	return append(AppendPartition(make([]byte, 0, 2+len(b)), p), b...)
}

// SameBytes encodes a response without a structure.
func SameBytes(b []byte) []byte { return b }

// DecodeBytes decodes what EncodeBytes or SameBytes wrote.
func DecodeBytes(b []byte) ([]byte, error) { return b, nil }

// EncodeResult encodes the result of a command.
func EncodeResult(res command.Result) []byte { return command.AppendResult(nil, res) }

// RegisterCommand is Register for a method that has a group apply an encoded command. apply gets a copy, since the worker changes
// commands in place, also after an attempt was abandoned.
func RegisterCommand(
	r *Router, number Number, apply func(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error),
) Method[[]byte, command.Result] {
	return Register(r, number, EncodeBytes, DecodeBytes, EncodeResult, command.DecodeResult,
		func(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
			return apply(ctx, p, slices.Clone(cmd))
		})
}

// RegisterJSON is Register for a method whose request and response travel as JSON.
func RegisterJSON[Req, Resp any](
	r *Router, number Number, local func(ctx context.Context, p ring.PartitionID, req Req) (Resp, error),
) Method[Req, Resp] {
	return Register(r, number, EncodeJSON[Req], DecodeJSON[Req], mustMarshal[Resp], DecodeJSON[Resp], local)
}

// EncodeJSON encodes a request as JSON. All values of its type must have a JSON form.
func EncodeJSON[T any](p ring.PartitionID, v T) []byte { return EncodeBytes(p, mustMarshal(v)) }

func mustMarshal[T any](v T) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("encode for another node: " + err.Error())
	}
	return b
}

// DecodeJSON decodes a request or a response. Error: ErrMalformed.
func DecodeJSON[T any](b []byte) (v T, err error) {
	if err := json.Unmarshal(b, &v); err != nil {
		return *new(T), fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return v, nil
}
