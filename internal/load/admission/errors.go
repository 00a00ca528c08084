package admission

import (
	"errors"
	"fmt"
)

// ErrOverloaded is returned when other requests leave no room for one in time.
var ErrOverloaded = errors.New("this node has more requests than it can start in time: send fewer at a time; ringkv top names the busiest clients")

// LimitError is returned when the limit of its client does not let a request start in time.
type LimitError struct {
	Token string // its name
	Limit int64
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("the token %q has reached its limit of %d units of work a second at this node: "+
		"send less, or raise the limit with ringkv token limit", e.Token, e.Limit)
}
