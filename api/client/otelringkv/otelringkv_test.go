package otelringkv_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/otelringkv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func text(span sdktrace.ReadOnlySpan, key attribute.Key) string {
	set := attribute.NewSet(span.Attributes()...)
	if value, ok := set.Value(key); ok {
		return value.String()
	}
	return ""
}

func (s *scene) collect() (all metricdata.ResourceMetrics) {
	s.must(s.metrics.Collect(s.t.Context(), &all))
	return all
}

func TestEveryReadHasASpanInItsOwnTrace(t *testing.T) {
	inScene(t, func(s *scene) {
		const callers, each = 32, 25
		c := s.shop()
		_, err := c.Put(s.t.Context(), "private/k", []byte("v"))
		s.must(err)
		s.spans.Reset()
		parents := make([]trace.SpanContext, callers*each)
		var running sync.WaitGroup
		for caller := range callers {
			running.Go(func() {
				for i := range each {
					var ctx context.Context
					ctx, parents[caller*each+i] = s.newTrace()
					if _, err := c.Get(ctx, "private/k"); err != nil {
						s.t.Error(err)
					}
				}
			})
		}
		running.Wait()

		spans := make(map[trace.TraceID][]sdktrace.ReadOnlySpan)
		for _, span := range s.spans.Ended() {
			spans[span.SpanContext().TraceID()] = append(spans[span.SpanContext().TraceID()], span)
		}
		for i, parent := range parents {
			own := spans[parent.TraceID()]
			if len(own) != 1 || own[0].Parent().SpanID() != parent.SpanID() {
				s.t.Fatalf("read %d has %d spans in its trace, want one child of its request", i, len(own))
			}
			if span := own[0]; span.Name() != "get" || span.SpanKind() != trace.SpanKindClient || text(span, "db.system.name") != "ringkv" ||
				text(span, "db.operation.name") != "get" || text(span, "server.port") != "8080" || text(span, "ringkv.attempts") != "1" {
				s.t.Fatalf("read %d has the span %+v", i, tracetest.SpanStubFromReadOnlySpan(span))
			}
		}
		merged := s.batched()
		s.t.Logf("%d reads have a span in their own trace; %d of them were merged", len(spans), merged)
		if len(spans) != 800 || merged < 400 {
			s.t.Error("want 800 traces, and most reads merged")
		}

		var measured uint64
		duration := s.collect().ScopeMetrics[0].Metrics[0]
		for _, point := range duration.Data.(metricdata.Histogram[float64]).DataPoints {
			if op, _ := point.Attributes.Value("db.operation.name"); op.AsString() == "get" {
				measured += point.Count
			}
		}
		if duration.Name != "db.client.operation.duration" || duration.Unit != "s" || measured != 800 {
			s.t.Errorf("%s in %s has %d reads", duration.Name, duration.Unit, measured)
		}
	})
}

// lineOf returns the slow requests in the log that name the span of a trace.
func (s *scene) lineOf(parent trace.SpanContext) string {
	for _, span := range s.spans.Ended() {
		if span.Parent().Equal(parent) {
			traceParent := fmt.Sprintf("traceparent=00-%s-%s-01", parent.TraceID(), span.SpanContext().SpanID())
			return strings.Join(regexp.MustCompile(`msg="slow request".*`+traceParent).FindAllString(s.log.String(), -1), "\n")
		}
	}
	return ""
}

func TestCallThatWaitsForALockIsFoundByItsTraceID(t *testing.T) {
	inScene(t, func(s *scene) {
		c := s.shop()
		for _, pair := range [][2]string{{"10.0.0.1", "10.0.0.2"}, {"10.0.0.1", "10.0.0.3"}, {"10.0.0.2", "10.0.0.3"}} {
			s.net.SetDistance(netip.MustParseAddr(pair[0]), netip.MustParseAddr(pair[1]), 200*time.Millisecond)
		}
		s.lock("private/stock", 1)
		ctx, parent := s.newTrace()
		result, err := c.Transact(ctx, client.NewTxn().Put("private/stock", nil).Put("private/sold", nil))
		s.must(err)
		line := s.lineOf(parent)
		s.t.Log(line)
		if result.ID == "" || !strings.Contains(line, " waited_for=lock status=200 client_name=checkout txn="+result.ID+" ") {
			s.t.Errorf("transaction %s in trace %s is not in the log:\n%s", result.ID, parent.TraceID(), s.log.String())
		}

		// Calls that wait for the client's first check of a node would go on in any order.
		_, err = c.Put(s.t.Context(), "private{t}/first", nil)
		s.must(err)

		// Two puts are under way to the key's leader, so the third joins a batch with the ones that follow it.
		s.lock("private{t}/locked", 2)
		var running sync.WaitGroup
		for i := range 8 {
			key, ctx := fmt.Sprint("private{t}/", i), s.t.Context()
			if i == 2 {
				key = "private{t}/locked"
				ctx, parent = s.newTrace()
			}
			running.Go(func() {
				if _, err := c.Put(ctx, key, nil); err != nil {
					s.t.Error(err)
				}
			})
			time.Sleep(time.Microsecond)
		}
		running.Wait()
		if line := s.lineOf(parent); s.batched() != 5 || !strings.Contains(line, "PUT") || !strings.Contains(line, "waited_for=lock") {
			s.t.Errorf("%d other puts were merged, want 5. The log for trace %s:\n%s", s.batched(), parent.TraceID(), s.log.String())
		}
	})
}

// failAll makes calls whose keys, values and errors have the word "private". It returns the error.type that each should have.
func failAll(ctx context.Context, c *client.Client) []string {
	canceled, cancel := context.WithCancelCause(ctx)
	cancel(errors.New("private cause"))
	_, _ = c.Put(ctx, "private/\xff", []byte("private"))
	_, _ = c.Get(ctx, "private/absent")
	_, _ = c.Transact(ctx, client.NewTxn().Add("private/\xff", 1))
	_, _ = c.Get(ctx, "other/private")
	_, _ = c.Get(canceled, "private/k")
	_ = c.Update(ctx, "private/k", func([]byte) ([]byte, error) { return nil, errors.New("private error") })
	return []string{"", "", "", "forbidden", "canceled", "_OTHER"}
}

func TestKeysAreRecordedOnlyOnRequest(t *testing.T) {
	inScene(t, func(s *scene) {
		want := failAll(s.t.Context(), s.shop())
		spans := s.spans.Ended()
		if len(spans) != len(want) {
			s.t.Fatalf("%d spans, want %d", len(spans), len(want))
		}
		for i, span := range spans {
			recorded := fmt.Sprint(span.Name(), span.Status(), span.Events())
			for _, attr := range span.Attributes() {
				recorded += " " + string(attr.Key) + "=" + attr.Value.String()
			}
			failed := span.Status().Code == codes.Error
			if strings.Contains(recorded, "private") || text(span, "error.type") != want[i] || failed != (want[i] != "") ||
				span.Status().Description != "" {
				s.t.Errorf("span %d has %s, want error.type %q", i, recorded, want[i])
			}
		}
		if text(spans[0], "ringkv.outcome") != "committed" || text(spans[1], "db.response.status_code") != "not_found" {
			s.t.Errorf("the put has %v, and the get %v", spans[0].Attributes(), spans[1].Attributes())
		}

		s.spans.Reset()
		failAll(s.t.Context(), s.shop(otelringkv.WithKeys()))
		spans = s.spans.Ended()
		if text(spans[0], "ringkv.key") != "private/\uFFFD" || spans[5].Status().Description != "private error" {
			s.t.Errorf("with keys, the put has %v, and the update %v", spans[0].Attributes(), spans[5].Status())
		}
		for _, point := range s.collect().ScopeMetrics[0].Metrics[0].Data.(metricdata.Histogram[float64]).DataPoints {
			if labels := point.Attributes.Encoded(attribute.DefaultEncoder()); strings.Contains(labels, "private") {
				s.t.Errorf("a metric has %s", labels)
			}
		}
	})
}

func TestRetriesAreCounted(t *testing.T) {
	inScene(t, func(s *scene) {
		c, runs := s.shop(), 0
		s.must(c.Update(s.t.Context(), "private/k", func([]byte) (_ []byte, err error) {
			if runs++; runs < 3 {
				_, err = c.Put(s.t.Context(), "private/k", nil)
			}
			return []byte("new"), err
		}))
		retries := s.collect().ScopeMetrics[0].Metrics[1]
		if points := retries.Data.(metricdata.Sum[int64]).DataPoints; retries.Name != "ringkv.client.retries" || points[0].Value != 2 {
			s.t.Errorf("after two conflicts: %+v", retries)
		}
	})
}

func TestBatchesHaveTheirSize(t *testing.T) {
	inScene(t, func(s *scene) {
		c := s.shop()
		_, _ = c.PutMany(s.t.Context(), []client.KeyValue{{Key: "private/a"}, {Key: "private/b"}, {Key: "private/c"}})
		_, _ = c.GetMany(s.t.Context(), []string{"private/a", "private/b"})
		_, _ = c.GetMany(s.t.Context(), []string{"private/a"})
		for i, want := range []string{"3", "2", ""} {
			if got := text(s.spans.Ended()[i], "db.operation.batch.size"); got != want {
				t.Errorf("call %d has the size %q, want %q", i, got, want)
			}
		}
	})
}

func connect() (*client.Client, error) {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return nil, err
	}
	cfg.Name = "checkout"
	cfg.Hook = otelringkv.Hook()
	return client.New(cfg)
}

// The function connect is that of the manual. It uses the global provider, even if the program sets that later.
func TestExampleOfTheManual(t *testing.T) {
	page, _ := os.ReadFile("../../../docs/tracing.md")
	source, _ := os.ReadFile("otelringkv_test.go")
	block := regexp.MustCompile("(?s)```go\n(.+?)```").FindSubmatch(page)
	if block == nil || !strings.Contains(string(source), string(block[1])) {
		t.Fatal("the Go example of docs/tracing.md is not in this file")
	}
	c, err := connect()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	_, _ = c.Get(t.Context(), "") // the client refuses an empty key without a request
	if got := spans.Ended(); len(got) != 1 || text(got[0], "error.type") != "invalid_request" {
		t.Errorf("the spans are %+v", tracetest.SpanStubsFromReadOnlySpans(got))
	}
}
