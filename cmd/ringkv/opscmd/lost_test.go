package opscmd

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

func TestSalvageAdvice(t *testing.T) {
	for want, losses := range map[string][]api.Loss{
		"":                                    {{KeptKeys: 5}, {Refusal: "wait"}},
		`"ringkv salvage" may save lost keys`: {{Keys: 2}},
		`"ringkv salvage" would save about 4 of the 7 lost keys`: {{Keys: 2, SalvageKeys: 1}, {Keys: 5, SalvageKeys: 3}},
		"would probably save the lost key.\n":                    {{Keys: 1, SalvageKeys: 1}},
		"would probably save all 3 lost keys.\n":                 {{Keys: 3, SalvageKeys: 3}},
	} {
		if got := salvageAdvice(losses); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%+v: %q, want %q", losses, got, want)
		}
	}
}
