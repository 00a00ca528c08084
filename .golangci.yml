# The linters that earn their place: each finds mistakes that a reader would let through, or holds a rule of our style.
# Everything not listed is off. Run with scripts/lint.sh.
version: "2"

run:
  timeout: 60m # its cache may be empty
  modules-download-mode: readonly

linters:
  default: none
  enable:
    - errcheck         # an error thrown away here is a lost write
    - govet            # copied locks, lost cancels, misused printf
    - staticcheck      # the broadest set of real bugs, and simplifications
    - ineffassign      # an assignment nobody reads is usually a wrong variable
    - unused           # dead code misleads
    - errorlint        # errors are matched with errors.Is and As
    - nilerr           # returns nil although err is set: a failure reported as a success
    - bodyclose        # an unclosed body leaks a connection and a goroutine
    - durationcheck    # a duration times a duration
    - makezero         # append to a slice made with a length: zeros in front of the data
    - fatcontext       # contexts nested in a loop grow without bound
    - unconvert        # needless conversions hide the ones that matter between our typed quantities
    - gocritic         # see settings: a few checks only
    - funlen           # no function over 80 lines
    - revive           # see settings: exported names are documented, context comes first
    - gochecknoglobals # no package-level state
    - gochecknoinits   # no init functions
    - usetesting       # t.Context, t.TempDir: cleaned up when the test ends
    - nolintlint       # an exception names its linter and its reason

  settings:
    errcheck:
      exclude-functions:
        # Closing what was only read, and writing to a terminal or an http client that may have gone, have no remedy.
        - (io.ReadCloser).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (net/http.ResponseWriter).Write
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    errorlint:
      errorf: false # where we write %v, it is to cut the chain: the cause must not decide what the caller sees
    govet:
      # These add to the default analyzers. Disable none of those: the gate runs go test with -vet=off, and relies on them.
      enable:
        - nilness
        - unusedwrite
        - waitgroup
    staticcheck:
      checks:
        - all
        - -ST1000 # package comments are revive's, below
        - -ST1003 # names too
        - -QF1001 # De Morgan's form is taste
        - -QF1008 # naming an embedded field is often clearer
    gocritic:
      disable-all: true
      enabled-checks:
        - appendAssign
        - badCond
        - caseOrder
        - deferInLoop
        - dupSubExpr
        - offBy1
        - rangeExprCopy
        - sloppyLen
        - truncateCmp
        - uncheckedInlineErr
    funlen:
      lines: 80
      statements: -1
      ignore-comments: true
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
        - name: error-naming
        - name: error-strings
        - name: errorf
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: unexported-return
        - name: var-naming
          arguments:
            - []
            - []
            - - extra-bad-package-names: [common, base, helper, helpers, misc]
        - name: deep-exit # only main ends the process
        - name: datarace
        - name: atomic
    nolintlint:
      require-explanation: true
      require-specific: true

  exclusions:
    generated: strict
    rules:
      # Tables that are built once and never written are constants in all but name.
      - linters: [gochecknoglobals]
        source: '^\s*(var\s+)?\w+\s*=\s*(binary\.LittleEndian$|crc32\.MakeTable\(|\[[.\d]*\]|map\[|strings\.NewReplacer\(|regexp\.MustCompile\()'
      # What is closed on the way out was only read, or has been synced before.
      - linters: [errcheck]
        source: '^\s*defer .*\.Close\(\)'
      # A test may be one long table, keeps flags and fixtures at package level, and lets a Close go by.
      - path: _test\.go$
        linters: [funlen, gochecknoglobals, errcheck, bodyclose, fatcontext, durationcheck, gocritic]
      # Tests may say which error comes back, wrapped or not.
      - path: _test\.go$
        linters: [errorlint]
      - path: _test\.go$
        linters: [revive]
        text: '^(exported|package-comments|deep-exit)'
      # main, and the re-executed children of crash tests, may end the process.
      - path: ^cmd/ringkv/
        linters: [revive]
        text: '^deep-exit'

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gofmt
    - goimports # also groups the imports: standard library, others, ours
  settings:
    goimports:
      local-prefixes: [github.com/ringkv/ringkv]
