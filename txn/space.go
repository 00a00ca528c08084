package txn

import "github.com/ringkv/ringkv/storage/command"

// space returns the disk space that r needs.
func (r *Request) space() command.Space {
	space := command.SpaceNone
	for _, ops := range [...][]command.TxnOp{r.Then, r.Else} {
		for i := range ops {
			switch needs := ops[i].Kind.Traits().Space; {
			case needs == command.SpaceNone:
			case needs == command.SpaceRenewal && ops[i].TTL != 0:
				space = command.SpaceRenewal
			default:
				return command.SpaceNew
			}
		}
	}
	return space
}

// DeclareSpace tells all participants what disk space the whole transaction needs. A participant cannot find that out from its part: one
// with only the idempotency key stores the response to all others. Call it before the plan is used.
func (p *Plan) DeclareSpace() {
	space := p.Request.space()
	for i := range p.Parts {
		p.Parts[i].Prepare.Space = space
	}
}
