package session

import (
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

// redisVersion is the version of Redis whose replies the port gives. Clients choose their commands by it.
const redisVersion = "7.0.0"

var errName = resp.Error("ERR Client names cannot contain spaces, newlines or special characters.") //nolint:gochecknoglobals // constant

func (s *Session) auth(ctx context.Context, c *call) (resp.Value, error) {
	if len(c.Args) > 3 {
		return command.ErrSyntax, nil
	}
	return command.OK, s.login(ctx, c.Args[len(c.Args)-1])
}

func (s *Session) login(ctx context.Context, password []byte) error {
	switch err := s.client.Login(ctx, string(password)); {
	case errors.Is(err, api.ErrUnauthorized):
		return &keyspace.Error{Code: keyspace.WrongPass, Reason: "invalid username-password pair: the token is unknown, expired or revoked", Cause: err}
	case errors.Is(err, api.ErrTooManyRequests):
		return &keyspace.Error{Code: keyspace.WrongPass, Reason: "invalid username-password pair: " + err.Error(), Cause: err}
	case err != nil:
		return err
	}
	return s.client.Admit(ctx)
}

func (s *Session) hello(ctx context.Context, c *call) (resp.Value, error) {
	version := s.version
	if len(c.Args) > 1 {
		switch n, ok := resp.ParseInt(c.Args[1]); {
		case !ok:
			return resp.Error("ERR Protocol version is not an integer or out of range"), nil
		case n != int64(resp.RESP2) && n != int64(resp.RESP3):
			return resp.Error("NOPROTO unsupported protocol version"), nil
		default:
			version = resp.Version(n)
		}
	}
	password, name, reply := helloOptions(c.Args[min(2, len(c.Args)):])
	if reply.IsError() {
		return reply, nil
	}
	var err error
	if password != nil {
		err = s.login(ctx, password)
	} else {
		err = s.client.Admit(ctx)
	}
	if err != nil {
		return resp.Value{}, err
	}
	if name != nil {
		s.client.SetName(name)
	}
	s.version = version
	text := resp.BulkString
	return resp.Map(
		text("server"), text("redis"), text("version"), text(redisVersion), text("proto"), resp.Integer(int64(version)),
		text("id"), resp.Integer(s.id), text("mode"), text("standalone"), text("role"), text("master"), text("modules"), resp.Array(),
	), nil
}

// helloOptions returns the password and the name among the options of HELLO, each nil if it is absent. The reply is an error if
// the options are invalid.
func helloOptions(options command.Args) (password, name []byte, reply resp.Value) {
	for len(options) > 0 {
		switch {
		case resp.Is(options[0], "auth") && len(options) > 2:
			password, options = options[2], options[3:]
		case resp.Is(options[0], "setname") && len(options) > 1:
			if !isName(options[1]) {
				return nil, nil, errName
			}
			name, options = append([]byte{}, options[1]...), options[2:]
		default:
			return nil, nil, resp.Errorf("ERR Syntax error in HELLO option '%.128s'", options[0])
		}
	}
	return password, name, command.OK
}

func isName(name []byte) bool {
	return !slices.ContainsFunc(name, func(c byte) bool { return c <= ' ' || c > '~' })
}

func (s *Session) setName(_ context.Context, c *call) (resp.Value, error) {
	if !isName(c.Args[2]) {
		return errName, nil
	}
	s.client.SetName(c.Args[2])
	return command.OK, nil
}

func (s *Session) leave(context.Context, *call) (resp.Value, error) {
	s.quit = true
	return command.OK, nil
}

// infoSections are what clients read of INFO before they use a server.
var infoSections = [...]struct{ name, text string }{
	{"server", "# Server\r\nredis_version:" + redisVersion + "\r\nredis_mode:standalone\r\nserver_name:ringkv\r\n"},
	{"memory", "# Memory\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\n"},
	{"persistence", "# Persistence\r\nloading:0\r\n"},
	{"replication", "# Replication\r\nrole:master\r\nconnected_slaves:0\r\n"},
	{"cluster", "# Cluster\r\ncluster_enabled:0\r\n"},
}

func (*Session) info(_ context.Context, c *call) (resp.Value, error) {
	asked := func(name string) bool {
		return slices.ContainsFunc(c.Args[1:], func(arg []byte) bool { return resp.Is(arg, name) })
	}
	all := len(c.Args) == 1 || asked("all") || asked("default") || asked("everything")
	var text []byte
	for _, section := range infoSections {
		if !all && !asked(section.name) {
			continue
		}
		if text != nil {
			text = append(text, "\r\n"...)
		}
		text = append(text, section.text...)
	}
	return resp.Text(text), nil
}
