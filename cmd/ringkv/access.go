package main

import (
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
)

// tokenVariable is the environment variable of an access token: an argument would show it to all users of the machine.
const tokenVariable = envPrefix + "TOKEN"

// access holds the flags that prove who a client command is, and which nodes it trusts.
type access struct {
	secretFile, tokenFile, ca string
}

func (f *access) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.secretFile, "secret-file", "", "file with the cluster's secret, which has all rights (env RINGKV_SECRET_FILE)")
	cmd.Flags().StringVar(&f.tokenFile, "token-file", "", "file with an access token (env RINGKV_TOKEN_FILE; RINGKV_TOKEN has the token itself)")
	cmd.Flags().StringVar(&f.ca, "ca", "", "file with the certificates that sign those of the nodes, from \"ringkv ca\" (env RINGKV_CA)")
	fileFlags(cmd, "secret-file", "token-file", "ca")
}

// orEnv returns the flag's value, or else that of its environment variable.
func (a *app) orEnv(value, flag string) string {
	if value != "" {
		return value
	}
	return a.getenv(variable(flag))
}

// secretFileOf returns the path of the secret file, "" if there is none.
func (f *access) secretFileOf(a *app) string {
	if f.secretFile == "" && f.tokenFile == "" { // a token that was asked for has precedence over a variable
		return a.getenv(variable("secret-file"))
	}
	return f.secretFile
}

// tokenFileOf returns the path of the file from which credentials reads the token, "" if there is none.
func (f *access) tokenFileOf(a *app) string {
	if f.secretFileOf(a) != "" {
		return ""
	}
	return a.orEnv(f.tokenFile, "token-file")
}

// credentials returns the TLS configuration and the token of a client; nil and "" for plain HTTP without a token.
func (f *access) credentials(a *app) (*tls.Config, string, error) {
	tokenFile, ca := f.tokenFileOf(a), a.orEnv(f.ca, "ca")
	if secretFile := f.secretFileOf(a); secretFile != "" {
		secrets, err := secret.Read(secretFile)
		if err != nil {
			return nil, "", err
		}
		return secret.ClientTLS(secrets), secrets[0].Operator(), nil
	}
	token := a.getenv(tokenVariable)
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

// newClient returns a client with t's credentials. cfg has the nodes.
func (a *app) newClient(t *target, cfg client.Config) (*client.Client, error) {
	var err error
	if cfg.TLS, cfg.Token, err = t.access.credentials(a); err != nil {
		return nil, err
	}
	cfg.TokenFile = t.access.tokenFileOf(a)
	return client.New(cfg)
}

func (a *app) caCommand() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Print the certificates that clients of a secured cluster trust",
		Long: `Print, in PEM, the certificate authority that signs the HTTPS certificates of the
nodes. It follows from the cluster's secret. It is not secret itself: give it to
all programs that use the cluster.`,
		Example: examples("ringkv ca --secret-file cluster.secret > ca.pem",
			`curl --cacert ca.pem --connect-to ::db1:8080 -H @<(echo "Authorization: Bearer $TOKEN") https://ringkv.internal/v1/kv/greeting`),
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			path := a.orEnv(file, "secret-file")
			if path == "" {
				return usageError(cmd, errors.New("--secret-file is missing"))
			}
			secrets, err := secret.Read(path)
			if err != nil {
				return err
			}
			_, err = a.stdout.Write(secret.CA(secrets))
			return err
		},
	}
	cmd.Flags().StringVar(&file, "secret-file", "", "file with the cluster's secret (env RINGKV_SECRET_FILE)")
	fileFlags(cmd, "secret-file")
	return cmd
}
