// Package otelringkv reports the calls of a ringkv client to OpenTelemetry, by its semantic conventions for database clients:
//
//	cfg.Hook = otelringkv.Hook()
//
// Each call gets a span of kind client, named as client.Call.Op, and the nodes get its traceparent. Each page of a listing or a query is a
// call, and so is each read of a journal. The span has these attributes:
//
//	db.system.name               "ringkv"
//	db.operation.name            the name of the span
//	db.operation.batch.size      the number of keys of a GetMany or PutMany, from 2 on
//	server.address, server.port  the last node tried
//	db.response.status_code      the code of the node's error, such as "not_found"
//	error.type                   if the call has failed: the code of its error, "timeout", "canceled" or "_OTHER"
//	ringkv.attempts              see client.Call.Attempts
//	ringkv.outcome               of a write: "committed", "aborted" or "unknown"
//
// An absent key, a false condition and a lock that is held or free are answers, not failures. They have no error.type.
//
// The histogram db.client.operation.duration and the counter ringkv.client.retries have the same attributes, except the two numbers
// db.operation.batch.size and ringkv.attempts.
//
// Keys, values and the texts of errors, which may contain keys, are not recorded. WithKeys changes that.
package otelringkv

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	semconv "go.opentelemetry.io/otel/semconv/v1.39.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	scope = "github.com/ringkv/ringkv/api/client/otelringkv"

	attemptsKey = attribute.Key("ringkv.attempts")
	outcomeKey  = attribute.Key("ringkv.outcome")
	keyKey      = attribute.Key("ringkv.key")
)

// Option is an option of Hook.
type Option func(*options)

type options struct {
	tracers trace.TracerProvider
	meters  metric.MeterProvider
	keys    bool
}

// WithTracerProvider sends spans to p. The default is the global provider.
func WithTracerProvider(p trace.TracerProvider) Option { return func(o *options) { o.tracers = p } }

// WithMeterProvider sends metrics to p. The default is the global provider.
func WithMeterProvider(p metric.MeterProvider) Option { return func(o *options) { o.meters = p } }

// WithKeys adds client.Call.Key to spans as ringkv.key, and the text of an error as the description of their status. That text may
// contain keys, and whatever the program's own errors contain. Metrics never have keys.
func WithKeys() Option { return func(o *options) { o.keys = true } }

// Hook returns a value for client.Config.Hook. Several clients may share it. If an instrument cannot be created, the error goes to
// otel.Handle.
func Hook(opts ...Option) func(context.Context, *client.Call) (context.Context, func()) {
	var o options
	for _, opt := range opts {
		opt(&o)
	}
	if o.tracers == nil {
		o.tracers = otel.GetTracerProvider()
	}
	if o.meters == nil {
		o.meters = otel.GetMeterProvider()
	}
	r := &recorder{tracer: o.tracers.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL)), keys: o.keys}
	if err := r.createInstruments(o.meters.Meter(scope, metric.WithSchemaURL(semconv.SchemaURL))); err != nil {
		otel.Handle(err)
		r.duration, r.retries = noop.Float64Histogram{}, noop.Int64Counter{}
	}
	return r.begin
}

// recorder turns calls into spans and measurements.
type recorder struct {
	tracer   trace.Tracer
	duration metric.Float64Histogram
	retries  metric.Int64Counter
	keys     bool
}

func (r *recorder) createInstruments(meter metric.Meter) (err error) {
	r.duration, err = meter.Float64Histogram("db.client.operation.duration",
		metric.WithUnit("s"), metric.WithDescription("Duration of database client operations."),
		metric.WithExplicitBucketBoundaries(0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10)) // as the conventions advise
	if err != nil {
		return err
	}
	r.retries, err = meter.Int64Counter("ringkv.client.retries",
		metric.WithUnit("{retry}"), metric.WithDescription("Attempts of calls after their first, because of failures or conflicts."))
	return err
}

func (r *recorder) begin(ctx context.Context, call *client.Call) (context.Context, func()) {
	started := time.Now()
	attrs := []attribute.KeyValue{semconv.DBSystemNameKey.String("ringkv"), semconv.DBOperationName(call.Op)}
	ctx, span := r.tracer.Start(ctx, call.Op, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attrs...))
	if sc := span.SpanContext(); sc.IsValid() {
		call.TraceParent = "00-" + sc.TraceID().String() + "-" + sc.SpanID().String() + "-" + sc.TraceFlags().String()
	}
	return ctx, func() {
		took := time.Since(started)
		result := resultAttributes(call)
		r.endSpan(span, call, result)
		measured := metric.WithAttributes(append(result, attrs...)...)
		r.duration.Record(ctx, took.Seconds(), measured)
		if call.Attempts > 1 {
			r.retries.Add(ctx, int64(call.Attempts-1), measured)
		}
	}
}

func (r *recorder) endSpan(span trace.Span, call *client.Call, result []attribute.KeyValue) {
	defer span.End()
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(result...)
	span.SetAttributes(attemptsKey.Int(call.Attempts))
	if r.keys && call.Key != "" {
		span.SetAttributes(keyKey.String(validText(call.Key)))
	}
	if call.BatchSize > 1 { // by the conventions, one operation is no batch
		span.SetAttributes(semconv.DBOperationBatchSize(call.BatchSize))
	}
	if errorType(call.Err) == "" {
		return
	}
	description := "" // error.type has the class of the error
	if r.keys {
		description = validText(call.Err.Error())
	}
	span.SetStatus(codes.Error, description)
}

// validText replaces invalid UTF-8, for which an exporter would drop a whole batch of spans.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// resultAttributes returns the attributes of a call that has ended. Each has few possible values, so they suit metrics too.
func resultAttributes(call *client.Call) []attribute.KeyValue {
	var attrs []attribute.KeyValue
	if host, port, err := net.SplitHostPort(call.Node); err == nil {
		number, _ := strconv.Atoi(port) // the client has checked the address
		attrs = append(attrs, semconv.ServerAddress(host), semconv.ServerPort(number))
	}
	if call.Outcome != "" {
		attrs = append(attrs, outcomeKey.String(string(call.Outcome)))
	}
	if p, ok := errors.AsType[*api.Problem](call.Err); ok {
		attrs = append(attrs, semconv.DBResponseStatusCode(string(p.Code)))
	}
	if kind := errorType(call.Err); kind != "" {
		attrs = append(attrs, semconv.ErrorTypeKey.String(kind))
	}
	return attrs
}

// errorType returns the class of an error, or "" if the call has not failed.
func errorType(err error) string {
	if err == nil {
		return ""
	}
	switch code := api.CodeOf(err); {
	case errors.Is(err, api.ErrUnknownOutcome):
		return string(api.CodeUnknownOutcome)
	case code == api.CodeNotFound, code == api.CodeConditionFailed, code == api.CodeLockHeld, code == api.CodeLockNotFound:
		return ""
	case errors.Is(err, context.Canceled):
		return "canceled"
	case code != api.CodeInternal || errors.Is(err, api.ErrInternal): // CodeOf also returns CodeInternal for errors that it does not know
		return string(code)
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	}
	return semconv.ErrorTypeOther.Value.AsString()
}
