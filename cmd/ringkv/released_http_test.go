package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/ringkv/ringkv/internal/test/release"
)

// TestReleasedHTTP shows that programs for the HTTP API of the latest release still work: routes, parameters, statuses, error
// codes and JSON fields still exist. A test of package server checks that the OpenAPI document matches the server.
func TestReleasedHTTP(t *testing.T) {
	text, err := os.ReadFile("../../api/server/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	checkReleased(t, release.RoutesRecord, httpOffer(t, text), httpOffer)
}

func TestRequiredFieldBreaksOnlyAnObjectThatExisted(t *testing.T) {
	withBody := func(properties string) offer {
		const form = "paths: {/q: {post: {requestBody: {content: {application/json: {schema: {properties: {%s}}}}}}}}"
		return httpOffer(t, fmt.Appendf(nil, form, properties))
	}
	now := withBody("where: {items: {required: [f], properties: {f: {}}}}")
	if got := withBody("").breaks(now); len(got) > 0 {
		t.Errorf("a new optional member breaks %q", got)
	}
	got := withBody("where: {items: {properties: {f: {}}}}").breaks(now)
	if len(got) != 1 || !strings.HasSuffix(got[0], "where[] field f is needed now") {
		t.Errorf("a field that has become required breaks %q", got)
	}
}

type object = map[string]any

// document converts an OpenAPI document to an offer.
type document struct {
	root object
	offer
}

func httpOffer(t *testing.T, text []byte) offer {
	t.Helper()
	d := document{offer: offer{has: make(map[string]string), alsoHas: make(map[string]bool), needs: make(map[string]string)}}
	if err := yaml.Unmarshal(text, &d.root); err != nil {
		t.Fatal(err)
	}
	paths, _ := d.root["paths"].(object)
	for path, item := range paths {
		methods, _ := item.(object)
		for method, op := range methods {
			if method != "parameters" {
				name := strings.ToUpper(method) + " " + path
				d.has[name] = ""
				d.operation(name, d.resolve(op), methods["parameters"])
			}
		}
	}
	d.answer("every problem document", d.resolve(object{"$ref": "#/components/schemas/Problem"}))
	return d.offer
}

// resolve returns the target of a reference.
func (d *document) resolve(value any) object {
	node, _ := value.(object)
	ref, ok := node["$ref"].(string)
	if !ok {
		return node
	}
	at := d.root
	for name := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
		at, _ = at[name].(object)
	}
	return at
}

func (d *document) operation(name string, op object, shared any) {
	own, _ := op["parameters"].([]any)
	common, _ := shared.([]any)
	for _, p := range append(common[:len(common):len(common)], own...) {
		p := d.resolve(p)
		thing := fmt.Sprintf("%s: %v parameter %v", name, p["in"], p["name"])
		d.value(thing, d.resolve(p["schema"]))
		if p["required"] == true {
			d.needs[thing] = name
		}
	}
	body := d.resolve(op["requestBody"])
	d.request(name, name+": request body", d.content(body, "application/json"))
	if body["required"] == true {
		d.needs[name+": request body"] = name
	}
	responses, _ := op["responses"].(object)
	for status, r := range responses {
		d.response(name+": status "+status, d.resolve(r))
	}
}

// describedCode matches the codes in the description of a response. Its example has only one of them.
var describedCode = regexp.MustCompile("`([a-z_]+)`: ")

func (d *document) response(name string, r object) {
	d.has[name] = ""
	headers, _ := r["headers"].(object)
	for header := range headers {
		d.has[name+" header "+header] = ""
	}
	types, _ := r["content"].(object)
	for media, m := range types {
		d.has[name+" as "+media] = ""
		if media == "application/problem+json" {
			example, _ := d.resolve(m)["example"].(object)
			d.has[fmt.Sprintf("%s code %v", name, example["code"])] = ""
			for _, code := range describedCode.FindAllStringSubmatch(fmt.Sprint(r["description"]), -1) {
				d.alsoHas[name+" code "+code[1]] = true
			}
			continue // its fields are the same everywhere
		}
		d.answer(name, d.content(r, media))
	}
}

func (d *document) content(in object, media string) object {
	types, _ := in["content"].(object)
	return d.resolve(d.resolve(types[media])["schema"])
}

// answer adds the fields of a JSON response.
func (d *document) answer(name string, schema object) {
	d.fields(name, schema, func(field string, required bool) {
		if required {
			d.has[field+" in every answer"] = ""
		}
	})
}

// request adds the fields of a JSON request to an operation. A required field of a nested object is needed only by that object.
func (d *document) request(operation, name string, schema object) {
	d.fields(name, schema, func(field string, required bool) {
		if !required {
			return
		}
		d.needs[field] = operation
		if parent := strings.TrimRight(field[:strings.LastIndex(field, " field ")], "[]"); parent != name {
			d.needs[field] = parent
		}
	})
}

// fields adds the fields of a schema and calls note for each.
func (d *document) fields(name string, schema object, note func(field string, required bool)) {
	if items, ok := schema["items"]; ok {
		d.fields(name+"[]", d.resolve(items), note)
		return
	}
	needed, _ := schema["required"].([]any)
	properties, _ := schema["properties"].(object)
	for property, s := range properties {
		field, s := name+" field "+property, d.resolve(s)
		d.value(field, s)
		required := false
		for _, n := range needed {
			required = required || n == property
		}
		note(field, required)
		d.fields(field, s, note)
	}
}

// value adds a single value with its type, its default and the words that it may be.
func (d *document) value(name string, schema object) {
	d.has[name] = fmt.Sprint(schema["type"])
	if v, ok := schema["default"]; ok {
		d.has[name+" default"] = fmt.Sprint(v)
	}
	words, closed := schema["enum"].([]any)
	if !closed && strings.HasSuffix(name, " field code") {
		words, _ = schema["examples"].([]any) // later builds may add codes
	}
	for _, w := range words {
		d.has[fmt.Sprintf("%s value %v", name, w)] = ""
	}
}
