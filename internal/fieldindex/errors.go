package fieldindex

import "errors"

var (
	// ErrNotFound is returned when no index has a name.
	ErrNotFound = errors.New("no such index")
	// ErrExists is returned when a name belongs to an index with another definition.
	ErrExists = errors.New("an index with this name has another definition")
	// ErrBuilding is returned when the leader of a partition lacks the index.
	ErrBuilding = errors.New("the leader of a partition lacks the index")
	// ErrDamaged is returned when the entries of a node cannot be read, or contradict its records. No replica is damaged by that.
	ErrDamaged = errors.New("the entries of the field indexes are damaged")
)

// InputError is a mistake in a definition or a query. Its text is for users, and contains no value of a field.
type InputError struct {
	Where  string // a JSON Pointer into the request's body, or a noun
	Detail string // completes the sentence that Where begins
}

func (e *InputError) Error() string { return e.Where + " " + e.Detail }

// BlockedError is returned when a query has waited for a prepared transaction for as long as it could.
type BlockedError struct {
	Txn string // the transaction's ID, as clients know it
}

func (e *BlockedError) Error() string {
	return "the query timed out waiting for the transaction " + e.Txn + ", which is prepared below the prefix of the index"
}
