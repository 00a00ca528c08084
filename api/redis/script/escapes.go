package script

import (
	"bytes"
	"fmt"
	"regexp"
)

var (
	// textStart matches the opening bracket of a long string or comment, with its level as the group, or a whole short one.
	textStart = regexp.MustCompile(`(?s)(?:--)?\[(=*)\[|--[^\r\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'`)
	escape    = regexp.MustCompile(`(?s)\\(?:\d{3}|.)`)
)

// checkEscapes refuses an escape such as '\256', as Lua does. The parser would keep its lowest byte. It must have accepted code.
func checkEscapes(code []byte) error {
	for rest := code; ; {
		at := textStart.FindSubmatchIndex(rest)
		if at == nil {
			return nil
		}
		start, text := len(code)-len(rest)+at[0], rest[at[0]:at[1]]
		if at[2] >= 0 {
			_, rest, _ = bytes.Cut(rest[at[1]:], fmt.Appendf(nil, "]%s]", rest[at[2]:at[3]]))
			continue
		}
		rest = rest[at[1]:]
		if text[0] == '-' {
			continue
		}
		for _, e := range escape.FindAllIndex(text, -1) {
			if found := string(text[e[0]:e[1]]); len(found) == len(`\255`) && found[1] <= '9' && found > `\255` {
				line := 1 + bytes.Count(code[:start+e[0]], []byte("\n"))
				return fmt.Errorf("%s:%d: escape sequence too large near '%s'", chunkName, line, found)
			}
		}
	}
}
