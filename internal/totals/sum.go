package totals

import (
	"math/big"

	"github.com/ringkv/ringkv/internal/fieldindex"
)

// sum is an exact decimal sum: small × 10^exponent, plus large. Amounts of money stay in small, which needs no allocation. The zero value
// is 0.
type sum struct {
	small    int64
	exponent int
	large    *decimal // nil is 0
}

// decimal is digits × 10^exponent.
type decimal struct {
	digits   big.Int
	exponent int
}

const (
	// smallLimit is the magnitude below which an int64 can be multiplied by ten, or added to another such one.
	smallLimit = 1 << 59
	// smallDigits is the number of digits that always stays below it.
	smallDigits = 17
)

func isSmall(n int64) bool { return -smallLimit < n && n < smallLimit }

// add adds an encoded number.
func (s *sum) add(field []byte) {
	var room [smallDigits]byte
	digits, exponent, negative := fieldindex.Digits(room[:0], field)
	if len(digits) > smallDigits {
		var n big.Int
		n.SetString(string(digits), 10)
		if negative {
			n.Neg(&n)
		}
		s.addLarge(&n, exponent)
		return
	}
	var n int64
	for _, c := range digits {
		n = 10*n + int64(c-'0')
	}
	if negative {
		n = -n
	}
	s.addSmall(n, exponent)
}

// addSmall adds n × 10^exponent. It brings both numbers to the lower exponent, as long as that cannot overflow.
func (s *sum) addSmall(n int64, exponent int) {
	if n == 0 {
		return
	}
	if s.small == 0 {
		s.exponent = exponent
	}
	for ; exponent > s.exponent && isSmall(n); exponent-- {
		n *= 10
	}
	for ; s.exponent > exponent && isSmall(s.small); s.exponent-- {
		s.small *= 10
	}
	if exponent == s.exponent && isSmall(n) && isSmall(s.small) {
		s.small += n
		return
	}
	s.addLarge(big.NewInt(s.small), s.exponent)
	s.small, s.exponent = n, exponent
}

// addLarge adds n × 10^exponent, and may change n.
func (s *sum) addLarge(n *big.Int, exponent int) {
	shift := func(n *big.Int, places int) {
		n.Mul(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(places)), nil))
	}
	switch {
	case s.large == nil:
		s.large = &decimal{exponent: exponent}
	case exponent > s.large.exponent:
		shift(n, exponent-s.large.exponent)
	case exponent < s.large.exponent:
		shift(&s.large.digits, s.large.exponent-exponent)
		s.large.exponent = exponent
	}
	s.large.digits.Add(&s.large.digits, n)
}

// bytes is the size of the digits that do not fit into small.
func (s *sum) bytes() int {
	if s.large == nil {
		return 0
	}
	return s.large.digits.BitLen() / 8
}

// exact returns the sum as one number.
func (s *sum) exact() *decimal {
	var all sum
	all.addLarge(big.NewInt(s.small), s.exponent)
	if s.large != nil {
		all.addLarge(new(big.Int).Set(&s.large.digits), s.large.exponent)
	}
	return all.large
}

func (s *sum) json() []byte {
	d := s.exact()
	return fieldindex.Spell(new(big.Int).Abs(&d.digits).Append(nil, 10), d.exponent, d.digits.Sign() < 0)
}
