package txn

import "github.com/ringkv/ringkv/storage/command"

// space returns the disk space that r needs. Gets and lists need new space, because votes and responses store what they find.
func (r *Request) space() command.Space {
	space := command.SpaceNone
	for _, ops := range [...][]command.TxnOp{r.Then, r.Else} {
		for i := range ops {
			switch op := &ops[i]; {
			case op.Kind == command.OpDelete, op.Kind == command.OpDeleteRange, op.Kind == command.OpStat:
			case op.Kind == command.OpTouch && op.TTL != 0:
				space = command.SpaceRenewal
			default:
				return command.SpaceNew
			}
		}
	}
	return space
}

// DeclareSpace tells all participants what disk space the whole transaction needs. A participant cannot find that out from its part: one
// with only the idempotency key stores the response to all others. Call it before the plan is used, and only from
// feature.FullDiskWrites on.
func (p *Plan) DeclareSpace() {
	space := p.Request.space()
	for i := range p.Parts {
		p.Parts[i].Prepare.Space = space
	}
}
