package importfile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api/client"
)

// foreign is an element of the JSON of Consul or etcd.
type foreign struct {
	key                  *string
	value                []byte // base64 in the file
	hasValue             bool
	flags                *uint64     // Consul
	namespace, partition string      // Consul Enterprise
	lease                json.Number // etcd, whose HTTP gateway writes it as a string
}

// foreignOf decodes an element. Names match in any letter case, as in Consul's HTTP API.
func (r *Reader) foreignOf(element []byte) (*foreign, error) {
	members, err := membersOf(element)
	if err != nil {
		return nil, err
	}
	var (
		f    foreign
		seen []string
	)
	for _, m := range members {
		var field any
		name := strings.ToLower(m.name)
		switch name {
		case "key":
			field = &f.key
		case "value":
			field, f.hasValue = &f.value, true
		case "flags":
			field = &f.flags
		case "namespace":
			field = &f.namespace
		case "partition":
			field = &f.partition
		case "lease":
			field = &f.lease
		case "lockindex", "createindex", "modifyindex", "create_revision", "mod_revision", "version": // the other store's counters
			continue
		default:
			r.noteMember(m.name)
			continue
		}
		if slices.Contains(seen, name) {
			return nil, fmt.Errorf("the element has %q twice", name)
		}
		seen = append(seen, name)
		if err := json.Unmarshal(m.value, field); err != nil {
			return nil, fmt.Errorf("%q is not as Consul and etcd write it: %w", name, cmp.Or(errors.Unwrap(err), err))
		}
	}
	if f.key == nil {
		return nil, errors.New("the element has no key")
	}
	return &f, nil
}

// isConsul reports whether an element of an array is from `consul kv export` or Consul's GET /v1/kv/?recurse.
func isConsul(element []byte) bool {
	var f struct{ Flags json.RawMessage }
	return json.Unmarshal(element, &f) == nil && f.Flags != nil
}

// consul converts the elements of an export of Consul.
type consul struct {
	*Reader
	flagged int
	scopes  map[string]string // the partition and namespace of each key
}

func (c *consul) item(element []byte) (client.Item, error) {
	f, err := c.foreignOf(element)
	switch {
	case err != nil:
		return client.Item{}, err
	case f.flags == nil && !c.Consul:
		return client.Item{}, errMixed
	case !f.hasValue:
		return client.Item{}, errors.New("the element has no value")
	}
	scope := cmp.Or(f.partition, "default") + "/" + cmp.Or(f.namespace, "default")
	if scope != "default/default" {
		c.note("not imported: the namespaces and partitions of the keys")
	}
	if other, ok := c.scopes[*f.key]; ok && other != scope {
		return client.Item{}, fmt.Errorf("the key %q is in the namespaces %q and %q: export each by itself, and import it with a --prefix",
			*f.key, other, scope)
	}
	if f.partition != "" || f.namespace != "" || len(c.scopes) < maxComparedKeys {
		c.scopes[*f.key] = scope
	}
	if f.flags != nil && *f.flags != 0 {
		c.flagged++
	}
	return client.Item{Key: *f.key, Value: f.value}, nil
}

var errMixed = errors.New(`only some elements have "flags", which marks Consul's values in base64: ` +
	"add --format consul if all are from Consul, or import the two kinds from separate files")

// readArray reads an array from Consul, or of objects as in JSON lines. The first element decides.
func (r *Reader) readArray(text *bufio.Reader, yield func(Row) bool) error {
	var (
		e          = newElements(text)
		plain      = objects{Reader: r, yield: yield}
		fromConsul = consul{Reader: r, scopes: make(map[string]string)}
		first      = true
	)
	err := e.list(func(line int, element []byte) bool {
		if first && !r.renames() && isConsul(element) {
			r.format = formatConsul
		}
		if first = false; r.format != formatConsul {
			return plain.add(line, element)
		}
		item, err := fromConsul.item(element)
		return yield(Row{line, item, err})
	})
	if fromConsul.flagged > 0 {
		r.note("the flags of %d keys are not imported", fromConsul.flagged)
	}
	if err != nil {
		return err
	}
	if plain.allBase64() {
		r.note("all values look like base64, and are imported as they are: if the file is from Consul, add --format consul to decode them")
	}
	return e.end()
}

// isEtcd reports whether a JSON object begins like an answer of etcd, and is not the first of JSON lines.
func isEtcd(begin []byte) bool {
	var line struct{ Key, End any }
	if json.NewDecoder(bytes.NewReader(begin)).Decode(&line) == nil && (line.Key != nil || line.End != nil) {
		return false
	}
	dec := json.NewDecoder(bytes.NewReader(begin))
	_, _ = dec.Token() // the brace
	name, _ := dec.Token()
	return name == "header" || name == "kvs" || name == "count" || name == "more"
}

// etcd converts the elements of an answer of etcd, and counts them.
type etcd struct {
	*Reader
	keys, values, leases int
	more                 bool
}

func (c *etcd) item(element []byte) (client.Item, error) {
	f, err := c.foreignOf(element)
	if err != nil {
		return client.Item{}, err
	}
	key, err := base64.StdEncoding.DecodeString(*f.key)
	if err != nil {
		return client.Item{}, fmt.Errorf("the key %.40q is not base64", *f.key)
	}
	c.keys++
	if f.lease != "" && f.lease != "0" {
		c.leases++
	}
	if len(f.value) > 0 {
		c.values++
	}
	return client.Item{Key: string(key), Value: f.value}, nil
}

// readEtcd reads the output of `etcdctl get --prefix -w json`.
func (r *Reader) readEtcd(text *bufio.Reader, yield func(Row) bool) error {
	c, e := etcd{Reader: r}, newElements(text)
	if _, err := e.ReadToken(); err != nil { // the brace
		return e.malformed(err)
	}
	for e.more() {
		if err := c.readMember(e, yield); err != nil {
			return err
		}
	}
	if _, err := e.ReadToken(); err != nil {
		return e.malformed(err)
	}
	if err := e.end(); err != nil {
		return err
	}
	if c.leases > 0 {
		r.note("%d keys had a lease in etcd: here they do not expire", c.leases)
	}
	var causes []string
	if c.keys > 0 && c.values == 0 {
		causes = append(causes, "all values are empty, as after --keys-only")
	}
	if c.more {
		causes = append(causes, "etcd had more keys, as after --limit")
	}
	if len(causes) > 0 {
		return fmt.Errorf("%w: %s", ErrPartial, strings.Join(causes, ", and "))
	}
	return nil
}

func (c *etcd) readMember(e *elements, yield func(Row) bool) error {
	token, err := e.ReadToken()
	if err != nil {
		return e.malformed(err)
	}
	switch name := token.String(); name {
	case "kvs":
		return e.list(func(line int, element []byte) bool {
			item, err := c.item(element)
			return yield(Row{line, item, err})
		})
	case "more":
		more, err := e.ReadValue()
		if err == nil {
			err = json.Unmarshal(more, &c.more)
		}
		return e.malformed(err)
	case "header", "count":
	default:
		c.noteMember(name)
	}
	_, err = e.ReadValue()
	return e.malformed(err)
}
