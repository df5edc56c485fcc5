package hooks

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
)

type secret = stored[[]byte]

// The keys of a certificate's Secret, which are also those of cert-manager.
const (
	caKey   = "ca.crt"
	certKey = "tls.crt"
	keyKey  = "tls.key"
)

func (r *Release) loadSecret(ctx context.Context, namespace, name string) (*secret, error) {
	return load[[]byte](ctx, r.API, "secrets", namespace, name)
}

// Renew issues the certificates that are missing or due, or with force, all of them. Processes reload them without a restart.
func (r *Release) Renew(ctx context.Context, force bool) error {
	return r.issue(ctx, force, func(Certificate) bool { return true })
}

func (r *Release) issue(ctx context.Context, force bool, wanted func(Certificate) bool) error {
	if !r.Issues {
		return nil
	}
	return r.await(ctx, func() (string, error) { return "", r.tryIssue(ctx, force, wanted) })
}

func (r *Release) tryIssue(ctx context.Context, force bool, wanted func(Certificate) bool) error {
	return withScratch(func(dir string) error {
		authority, bundle, err := r.authority(ctx, dir)
		if err != nil {
			return err
		}
		others, err := r.loadTrustBundle(ctx)
		if err != nil {
			return err
		}
		bundle = slices.Concat(bundle, others)
		for _, c := range r.Certificates { // one namespace that has been deleted must not keep the others from being renewed
			if wanted(c) {
				err = errors.Join(err, r.issueOne(ctx, authority, bundle, c, force))
			}
		}
		return err
	})
}

func withScratch(use func(dir string) error) error {
	dir, err := os.MkdirTemp("", "weir-chart-")
	if err != nil {
		return err
	}
	return errors.Join(use(dir), os.RemoveAll(dir))
}

// secretFiles maps the keys of a Secret to paths.
type secretFiles map[string]string

func filesOf(f identity.Files) secretFiles {
	return secretFiles{caKey: f.CA, certKey: f.Cert, keyKey: f.Key}
}

func (f secretFiles) write(s *secret) (err error) {
	for key, path := range f {
		err = errors.Join(err, os.WriteFile(path, s.Data[key], 0o600))
	}
	return err
}

func (f secretFiles) read(s *secret) (err error) {
	for key, path := range f {
		s.Data[key], err = os.ReadFile(path)
		if err != nil {
			return err
		}
	}
	return nil
}

// authority loads the release's CA, or creates it.
func (r *Release) authority(ctx context.Context, dir string) (_ *identity.Authority, bundle []byte, err error) {
	s, err := r.loadCA(ctx)
	if err != nil {
		return nil, nil, err
	}
	files := secretFiles{caKey: filepath.Join(dir, identity.CACert), identity.CAKey: filepath.Join(dir, identity.CAKey)}
	if s.Metadata.ResourceVersion == "" {
		err = r.createAuthority(ctx, dir, files, s)
	} else {
		err = files.write(s)
	}
	if err != nil {
		return nil, nil, err
	}
	authority, err := identity.LoadAuthority(dir)
	return authority, s.Data[caKey], err
}

// loadCA returns the CA's Secret. A new CA would shut out every running process, so the Secret may be missing only if the release has
// no certificate yet.
func (r *Release) loadCA(ctx context.Context) (*secret, error) {
	admin, err := r.adminSecret(ctx) // read first, because the other hook may be creating both
	if err != nil {
		return nil, err
	}
	s, err := r.loadSecret(ctx, r.Namespace, r.Name+"-ca")
	if err == nil && s.Metadata.ResourceVersion == "" && len(admin.Data[certKey]) > 0 {
		err = rejected("CHART_CA_MISSING", advice.Sayf("the Secret %s is missing, although %s has a certificate", s.Metadata.Name, admin.Metadata.Name).
			Next("restore it, or delete both to replace the CA, which interrupts all connections"))
	}
	return s, err
}

func (r *Release) createAuthority(ctx context.Context, dir string, files secretFiles, s *secret) error {
	if _, err := identity.CreateAuthority(dir, time.Now()); err != nil {
		return err
	}
	if err := files.read(s); err != nil {
		return err
	}
	r.Log.Info("creating the CA", "secret", s.Metadata.Name)
	return s.save(ctx, r.API)
}

func (r *Release) issueOne(ctx context.Context, authority *identity.Authority, bundle []byte, c Certificate, force bool) error {
	s, err := r.loadSecret(ctx, c.Namespace, c.Secret)
	id, validFor := identity.Identity{Name: c.Name, Role: c.Role}, time.Duration(r.ValidDays)*24*time.Hour
	if err != nil || (!force && isCurrent(s, id, bundle, time.Now().Add(validFor/2))) {
		return err
	}
	return withScratch(func(dir string) error {
		if err := authority.Issue(dir, time.Now(), validFor, false, id); err != nil {
			return err
		}
		if err := filesOf(id.FilesIn(dir)).read(s); err != nil {
			return err
		}
		s.Data[caKey] = bundle
		r.Log.Info("issuing a certificate", "name", id.String(), "namespace", c.Namespace, "secret", c.Secret)
		return s.save(ctx, r.API)
	})
}

// isCurrent reports whether a Secret holds the identity's certificate from the CA, and that is still valid at a later time. Renewals
// begin at half of the lifetime, well before Weir warns of an expiry.
func isCurrent(s *secret, id identity.Identity, bundle []byte, later time.Time) bool {
	return bytes.Equal(s.Data[caKey], bundle) && verify(s, bundle, x509.VerifyOptions{DNSName: id.String(), CurrentTime: later}) == nil
}

func (r *Release) adminSecret(ctx context.Context) (*secret, error) {
	i := slices.IndexFunc(r.Certificates, func(c Certificate) bool { return c.Role == identity.Operator })
	if i < 0 {
		return nil, errors.New("WEIR_CHART lists no certificate of an operator")
	}
	return r.loadSecret(ctx, r.Namespace, r.Certificates[i].Secret)
}

// withCluster connects as the administrator. It reads that Secret through the API, because a mounted copy lags behind a renewal.
func (r *Release) withCluster(ctx context.Context, use func(Cluster) error) error {
	var admin *secret
	err := r.await(ctx, func() (_ string, err error) {
		admin, err = r.adminSecret(ctx)
		if err != nil || len(admin.Data[certKey]) > 0 {
			return "", err
		}
		return "a certificate in the Secret " + admin.Metadata.Name, nil
	})
	if err != nil {
		return err
	}
	if !r.Issues && r.TrustBundle.ConfigMap != "" {
		admin.Data[caKey], err = r.loadTrustBundle(ctx)
		if err != nil {
			return err
		}
	}
	return withScratch(func(dir string) error {
		files := identity.Identity{Name: "admin", Role: identity.Operator}.FilesIn(dir)
		if err := filesOf(files).write(admin); err != nil {
			return err
		}
		c, err := r.Connect(r.serviceAddress(r.Name, apiPort), files)
		if err != nil {
			return err
		}
		defer c.Close()
		return use(c)
	})
}
