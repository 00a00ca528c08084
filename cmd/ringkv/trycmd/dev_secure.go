package trycmd

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
	"github.com/ringkv/ringkv/internal/secret"
)

// devAccess is how clients reach a secured cluster of dev. All fields are empty if it is not secured. Credentials are in files,
// because the arguments of a command are visible to all users of the machine.
type devAccess struct {
	tls          *tls.Config
	secretFile   string // for the command line
	curlFile     string // for curl --config
	passwordFile string // for browsers and Redis clients
	caFile       string
}

// secureDev secures the nodes with the secret in dir, which it creates if there is none, and writes the files for clients.
func secureDev(ctx context.Context, dir string, nodes []localcluster.Node) (devAccess, error) {
	dir, err := filepath.Abs(dir) // so that the commands work in every directory
	if err != nil {
		return devAccess{}, err
	}
	a := devAccess{
		secretFile:   filepath.Join(dir, "cluster.secret"),
		curlFile:     filepath.Join(dir, "curl.conf"),
		passwordFile: filepath.Join(dir, "password"),
		caFile:       filepath.Join(dir, "ca.pem"),
	}
	secrets, err := ownSecrets(a.secretFile)
	if err != nil {
		return devAccess{}, err
	}
	a.tls = secret.ClientTLS(secrets)
	ca, password := a.caFile, secrets[0].Operator()
	quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(ca)
	for _, file := range []struct{ path, text string }{
		{ca, string(secret.CA(secrets))},
		{a.curlFile, fmt.Sprintf("cacert = \"%s\"\nheader = \"Authorization: Bearer %s\"\n", quoted, password)},
		{a.passwordFile, password + "\n"},
	} {
		out := cli.OutFile{Name: file.path, MayReplace: func(existing io.Reader) error { return checkDerived(existing, secrets) }}
		err := out.Write(ctx, func(w io.Writer) error {
			_, err := io.WriteString(w, file.text)
			return err
		})
		if err != nil {
			return devAccess{}, err
		}
	}
	for i := range nodes {
		nodes[i].Flags = append(nodes[i].Flags, "--secret-file", a.secretFile)
	}
	return a, nil
}

// checkDerived returns an error unless a file has the password or the certificate of one of the secrets, as those of an earlier run do.
func checkDerived(file io.Reader, secrets []secret.Secret) error {
	text, err := io.ReadAll(io.LimitReader(file, 1<<20))
	if err != nil {
		return err
	}
	for _, s := range secrets {
		if bytes.Contains(text, []byte(s.Operator())) || bytes.Contains(text, secret.CA([]secret.Secret{s})) {
			return nil
		}
	}
	return errors.New("it was not made from the cluster.secret beside it")
}

// ownSecrets reads the secret file of a local cluster, and first creates it if there is none.
func ownSecrets(path string) ([]secret.Secret, error) {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return secret.Read(path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	s, err := secret.Create(path)
	return []secret.Secret{s}, err
}
