package datacmd

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

func TestTimeForms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			text  string
			needs timeForms
			want  archive.When
		}{
			{"24", exactTimes, archive.Number(24)},
			{"24h", durations, archive.Ago(24 * time.Hour)},
			{" 1d12h ", durations, archive.Ago(36 * time.Hour)},
			{"2030-01-31", dates, archive.At(time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC))},
		} {
			for forms := range dates + 1 {
				got, err := forms.parse("--at", tt.text)
				if (err == nil) != (forms >= tt.needs) || err == nil && !reflect.DeepEqual(got, tt.want) {
					t.Errorf("%q with the forms %d: %v, %v", tt.text, forms, got, err)
				}
			}
		}
	})
}
