package userfile

import (
	"encoding/pem"
	"fmt"
	"strings"
	"unicode"
)

const byteOrderMark = "\ufeff"

// Lines returns the lines of a file in which white space around a line has no meaning, without that space. It takes any line end, and the
// byte-order marks that are left where files were joined.
func Lines(text []byte) ([]string, error) {
	text, err := Decode(text)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n", byteOrderMark, "").Replace(string(text)), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimFunc(line, func(r rune) bool { return unicode.IsSpace(r) || r == '\u200b' })
	}
	return lines, nil
}

// PEM returns the blocks of a file in PEM. Text between the blocks is ignored (RFC 7468, 2). A damaged block is an error: encoding/pem
// would skip it, and so drop a certificate from a chain.
func PEM(text []byte) ([]*pem.Block, error) {
	const begin = "-----BEGIN "
	lines, err := Lines(text)
	if err != nil {
		return nil, err
	}
	// A file without a last line end may have been joined with the next one.
	joined := strings.ReplaceAll("\n"+strings.Join(lines, "\n"), "-----"+begin, "-----\n"+begin)
	var blocks []*pem.Block
	for i, part := range strings.Split(joined, "\n"+begin)[1:] {
		block, _ := pem.Decode([]byte(begin + part + "\n"))
		if block == nil {
			return nil, fmt.Errorf("its PEM block number %d is cut off or was changed: copy the file again", i+1)
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}
