// Package jsondoc reads and edits JSON documents as text. Its functions are pure, and take time and memory linear in their inputs.
//
// Replicas call it while they apply log entries, so each result is part of the stored format: its bytes, and which of the exported errors
// it is. No release may change one. That is why the package has its own scanner. The vectors in testdata hold these rules:
//
//   - A document is RFC 8259 text in valid UTF-8, without a byte order mark, of at most MaxDepth levels. Each object or array is a level:
//     1 has none, and {"a":[]} has two. Every function validates its whole input.
//   - Names and strings are compared after unescaping, without Unicode normalization. One that contains a lone surrogate, such as
//     "\ud800", is valid and keeps its bytes. It equals nothing, not even itself.
//   - A name may occur twice in an object of a document, unless a pointer or a patch looks it up in that object.
//   - A result has no white space between tokens. Each token that is copied keeps its bytes, so numbers of any size and escapes survive.
//   - Members keep their order. A replaced member keeps its place and the document's spelling of its name. New members go last, in the
//     order in which they are given.
//   - A new name from a patch keeps the patch's spelling. In one from a pointer or a Member, only these are escaped: \" \\ \b \f \n \r \t,
//     and the other characters below U+0020 as \u00xx in lower case.
//   - An invalid pointer, scalar or patch is reported first, with the error of its Check function. ErrNotJSON comes next, and takes
//     precedence over ErrAbsent and ErrTooDeep. An *ArrayError comes last.
//
// The texts of errors are for users, and may change. No result aliases an input, except that of Lookup.
package jsondoc
