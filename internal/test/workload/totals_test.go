package workload

import (
	"testing"

	"github.com/ringkv/ringkv/api"
)

func TestTotalsMayFailOnlyForFaults(t *testing.T) {
	const wrong = "no total may fail with"
	for answer, want := range map[error]string{
		api.ErrUnavailable: "", api.ErrOverloaded: "", api.ErrConflict: "",
		api.ErrInternal: wrong, api.ErrIndexNotFound: wrong, api.ErrUpgradePending: wrong,
	} {
		s := newStepped(t, Totals, false)
		s.answer(answer)
		s.step(Totals)
		s.want(t, want)
	}
}
