package health

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// count returns "1 partition" or "12 partitions".
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// are returns the verb for n things.
func are(n int) string { return either(n == 1, "is", "are") }

func have(n int) string { return either(n == 1, "has", "have") }

func either(cond bool, a, b string) string {
	if cond {
		return a
	}
	return b
}

// maxNames is how many nodes a sentence names.
const maxNames = 4

// list returns "n1", "n1 and n3", or "n1, n2, n3 and 30 others".
func list(names []string, and string) string {
	if more := len(names) - maxNames; more > 1 {
		return strings.Join(names[:maxNames], ", ") + fmt.Sprintf(" %s %d others", and, more)
	}
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " " + and + " " + names[len(names)-1]
}

// join joins sentences.
func join(sentences ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(sentences), func(s string) bool { return s == "" }), " ")
}

// subject returns the Subject of a problem of these nodes: it has one only if it is about one node.
func subject(names []string) string { return either(len(names) == 1, strings.Join(names, ""), "") }

// about returns a duration in words, as "3 minutes".
func about(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return count(max(1, int(d.Round(time.Second)/time.Second)), "second")
	case d < 2*time.Hour:
		return count(int(d.Round(time.Minute)/time.Minute), "minute")
	case d < 48*time.Hour:
		return count(int(d.Round(time.Hour)/time.Hour), "hour")
	}
	return count(int(d/(24*time.Hour)), "day")
}

// millis returns a duration of some milliseconds, as "2.3 ms".
func millis(d time.Duration) string {
	ms := float64(d) / float64(time.Millisecond)
	return fmt.Sprintf("%.*f ms", map[bool]int{true: 1}[ms < 10], ms)
}

// share returns what part of all keys n of all partitions hold.
func share(n, all int) string {
	switch percent := (100*n + all/2) / all; {
	case n == all:
		return "No key can be read or written."
	case percent < 1:
		return "Less than 1 % of all keys can't be read or written."
	default:
		return fmt.Sprintf("About %d %% of all keys can't be read or written.", percent)
	}
}
