// Package rules has the tests that check the whole repository: its imports, its uses of clocks, sockets and random numbers, and its manual.
//
// They read the source and the Markdown files, and import no package of the product.
package rules
