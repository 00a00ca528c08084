package client

import (
	"encoding/json"
	"fmt"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// nameByteOrderMark adds the cause to an error of encoding/json, if v is JSON text that begins with such a mark.
func nameByteOrderMark(err error, v any) error {
	if text, _ := v.(json.RawMessage); err != nil && jsondoc.HasByteOrderMark(text) {
		return fmt.Errorf("the JSON text begins with a byte order mark: %w", err)
	}
	return err
}

func decodeJSON(text []byte, v any) error {
	return nameByteOrderMark(json.Unmarshal(text, v), json.RawMessage(text))
}
