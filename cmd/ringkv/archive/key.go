package archive

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/userfile"
)

// Key has the age identities of a key file. The first one encrypts a new archive. A nil Key means no encryption.
type Key struct{ ciphers []*cipher }

// cipher is one identity. A nil cipher leaves files as they are.
type cipher struct {
	identity  age.Identity
	recipient age.Recipient
	// fingerprint is a hash of the recipient. The recipient itself would let whoever can write to the target forge files.
	fingerprint string
}

// ReadKey reads a file that age-keygen has written. Its errors do not quote the file.
func ReadKey(path string) (*Key, error) {
	if strings.Contains(path, "AGE-SECRET-KEY-") {
		return nil, errors.New("this is the key itself: write it to a file, and name that")
	}
	text, err := userfile.Read(path, 1<<20)
	if err != nil {
		return nil, err
	}
	lines, err := userfile.Lines(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	identities, err := age.ParseIdentities(strings.NewReader(strings.Join(lines, "\n")))
	k := new(Key)
	for _, id := range identities {
		switch id := id.(type) {
		case *age.X25519Identity:
			k.add(id, id.Recipient(), id.Recipient().String())
		case *age.HybridIdentity:
			k.add(id, id.Recipient(), id.Recipient().String())
		}
	}
	switch {
	case err == nil && len(k.ciphers) > 0:
		return k, nil
	case strings.Contains(strings.ToUpper(string(text)), "AGE-SECRET-KEY-"): // a new key would not open the archive
		return nil, fmt.Errorf("%s has a cut or changed key, or other text beside it: copy the file again as age-keygen wrote it", path)
	}
	return nil, fmt.Errorf(`%s is no age identity, whose line begins with AGE-SECRET-KEY-. "age-keygen -o FILE" writes one`, path)
}

func (k *Key) add(id age.Identity, to age.Recipient, text string) {
	sum := sha256.Sum256([]byte(text))
	k.ciphers = append(k.ciphers, &cipher{id, to, hex.EncodeToString(sum[:])})
}

// fingerprint returns that of a new archive.
func (k *Key) fingerprint() string {
	if k == nil {
		return ""
	}
	return k.ciphers[0].fingerprint
}

// cipherFor returns the identity that an archive names.
func (k *Key) cipherFor(fingerprint string) (*cipher, error) {
	switch {
	case k == nil && fingerprint == "":
		return nil, nil
	case k == nil:
		return nil, fmt.Errorf("%w: the archive is encrypted: name its key with --key-file", ErrWrongKey)
	case fingerprint == "":
		return nil, fmt.Errorf("%w: the archive is not encrypted: leave out --key-file, or begin an encrypted archive in a new target", ErrWrongKey)
	}
	for _, c := range k.ciphers {
		if c.fingerprint == fingerprint {
			return c, nil
		}
	}
	return nil, fmt.Errorf("%w: the archive is encrypted with another one than that of --key-file", ErrWrongKey)
}

func (c *cipher) encrypt(plain io.Reader) (io.Reader, error) {
	if c == nil {
		return plain, nil
	}
	return age.EncryptReader(plain, c.recipient)
}

func (c *cipher) decrypt(stored io.Reader) (io.Reader, error) {
	if c == nil {
		return stored, nil
	}
	plain, err := age.Decrypt(stored, c.identity)
	switch {
	case err == nil:
		return decrypted{plain}, nil
	case isTargetError(err):
		return nil, err
	case errors.As(err, new(*age.NoIdentityMatchError)):
		return nil, fmt.Errorf("%w: the file is encrypted with another key than the archive, or damaged", ErrWrongKey)
	}
	return nil, fmt.Errorf("%w (it does not begin as an encrypted file does)", backupfile.ErrDamaged)
}

// decrypted reports as damage what fails to authenticate.
type decrypted struct{ io.Reader }

// Read implements io.Reader.
func (d decrypted) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !isTargetError(err) {
		err = fmt.Errorf("%w (%v)", backupfile.ErrDamaged, err)
	}
	return n, err
}
