package cli

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
)

// TokenVariable is the environment variable of an access token: an argument would show it to all users of the machine.
const TokenVariable = envPrefix + "TOKEN"

// AccessFlags adds the flags that prove who a client command is, and which nodes it trusts.
func (a *App) AccessFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&a.SecretFile, "secret-file", "", "file with the cluster's secret, which grants all permissions (env RINGKV_SECRET_FILE)")
	cmd.Flags().StringVar(&a.tokenFile, "token-file", "", "file with an access token (env RINGKV_TOKEN_FILE; RINGKV_TOKEN contains the token itself)")
	cmd.Flags().StringVar(&a.CA, "ca", "", "file with the CA certificates of the cluster, from \"ringkv ca\" (env RINGKV_CA)")
	FileFlags(cmd, "secret-file", "token-file", "ca")
}

// OrEnv returns the flag's value, or else that of its environment variable.
func (a *App) OrEnv(value, flag string) string { return cmp.Or(value, a.Getenv(Variable(flag))) }

// SecretPath returns the path of the secret file, "" if there is none.
func (a *App) SecretPath() string {
	variable := Variable("secret-file")
	switch {
	case a.SecretFile != "" || a.tokenFile != "": // a token that was asked for has precedence over a variable
		return a.SecretFile
	case slices.Contains(a.Env, variable+"="), a.Getenv(variable) != "": // an empty one turns DefaultSecret off
		return a.Getenv(variable)
	case a.Getenv(Variable("token-file")) != "" || a.Getenv(TokenVariable) != "" || a.OrEnv(a.CA, "ca") != "":
		return ""
	}
	return a.DefaultSecret
}

// TokenPath returns the path of the file from which credentials reads the token, "" if there is none.
func (a *App) TokenPath() string {
	if a.SecretPath() != "" {
		return ""
	}
	return a.OrEnv(a.tokenFile, "token-file")
}

// Credentials returns the TLS configuration and the token of a client; nil and "" for plain HTTP without a token.
func (a *App) Credentials() (*tls.Config, string, error) {
	tokenFile, ca := a.TokenPath(), a.OrEnv(a.CA, "ca")
	if secretFile := a.SecretPath(); secretFile != "" {
		secrets, err := secret.Read(secretFile)
		if err != nil {
			return nil, "", err
		}
		return secret.ClientTLS(secrets), secrets[0].Operator(), nil
	}
	token := strings.TrimSpace(a.Getenv(TokenVariable))
	if tokenFile != "" {
		var err error
		if token, err = secret.ReadToken(tokenFile); err != nil {
			return nil, "", fmt.Errorf("read the access token: %w", err)
		}
	}
	switch {
	case ca != "":
		text, err := secret.ReadCA(ca)
		if err != nil {
			return nil, "", fmt.Errorf("read the certificates of --ca: %w", err)
		}
		cfg, err := secret.TrustCA(text)
		if err != nil {
			return nil, "", fmt.Errorf("--ca %s: %w", ca, err)
		}
		return cfg, token, nil
	case token != "":
		return &tls.Config{MinVersion: tls.VersionTLS12}, token, nil // the system's authorities
	}
	return nil, "", nil
}

// NewClient returns a client with the credentials of the flags. cfg has the nodes.
func (a *App) NewClient(cfg client.Config) (*client.Client, error) {
	var err error
	if cfg.TLS, cfg.Token, err = a.Credentials(); err != nil {
		return nil, err
	}
	for _, node := range cfg.Nodes { // the SDK would name its fields
		switch scheme, _, _ := strings.Cut(strings.ToLower(node), "://"); {
		case scheme == "https" && cfg.TLS == nil:
			return nil, fmt.Errorf("node %q: for https add --secret-file, or --ca and --token-file", node)
		case scheme == "http" && cfg.TLS != nil:
			return nil, fmt.Errorf("node %q: write https, or leave out --secret-file, --ca and --token-file, and their variables", node)
		}
	}
	cfg.TokenFile, cfg.CAFile, cfg.SecretFile = a.TokenPath(), a.OrEnv(a.CA, "ca"), a.SecretPath()
	return client.New(cfg)
}
