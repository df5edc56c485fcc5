package redact_test

import (
	"cmp"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/redact"
)

// ordinaryErrors have the formats of pgx, libpq, MySQL, SQLite, the AWS, Google and Azure SDKs, OAuth 2, Kubernetes and Vault.
const ordinaryErrors = `failed SASL auth: FATAL: password authentication failed for user "app" (SQLSTATE 28P01)
connection to server at "db" (10.0.0.7), port 5432 failed: fe_sendauth: no password supplied
failed to write password message: write failed: broken pipe
Error 1045 (28000): Access denied for user 'app'@'10.0.0.8' (using password: NO)
SQL logic error: no such table: api_tokens (1)
constraint failed: UNIQUE constraint failed: users.password_hash (2067)
NoCredentialProviders: no valid providers in chain. Deprecated.
operation error S3: GetObject, get identity: get credentials: failed to refresh cached credentials, no EC2 IMDS role found
api error ExpiredToken: The security token included in the request is expired
api error InvalidAccessKeyId: The AWS Access Key Id you provided does not exist in our records.
is not authorized to perform: secretsmanager:GetSecretValue on resource: arn:aws:secretsmanager:eu-west-1:123456789012:secret:db-AbC
botocore.exceptions.NoCredentialsError: Unable to locate credentials
botocore.exceptions.CredentialRetrievalError: Error when retrieving credentials from container-role: timed out
credentials: could not find default credentials.
google.auth.exceptions.DefaultCredentialsError: Your default credentials were not found.
oauth2: cannot fetch token: 400 Bad Request
oauth2: cannot fetch token: Post "https://oauth2.googleapis.com/token": dial tcp: lookup oauth2.googleapis.com: no such host
projects/p/serviceAccounts/app@p.iam.gserviceaccount.com: permission denied
DefaultAzureCredential: failed to acquire a token.
EnvironmentCredential: missing environment variable AZURE_TENANT_ID
AuthorizationFailed: The client does not have authorization to perform action
failed to get secret: secrets "db" not found
open /var/run/secrets/kubernetes.io/serviceaccount/token: no such file or directory
failed to pull image "registry.example/app@sha256:0a1b2c": not found
unable to read secret: Error making API request.
invalid bearer token: token is expired
refresh token: dial tcp 10.0.0.7:443: connection refused
refresh token: EOF
DETAIL:  Key (id)=(7) already exists.
Command '['mysql', '-p', '--port', '3306']' returned non-zero exit status 1.
open /run/secrets: permission denied
open /run/secrets/db_password: no such file or directory
read the password: context deadline exceeded
sync users/alice@example.com: 429 too many requests`

func TestOrdinaryErrorsAreUnchanged(t *testing.T) {
	for line := range strings.SplitSeq(ordinaryErrors, "\n") {
		assert.Equal(t, line, redact.Text(line))
	}
}

func TestOnlyTheValueIsRemoved(t *testing.T) {
	passwords := []string{"hunter2", "open hunter2", "a@hunter2", "a'hunter2", `a"hunter2`, "a&b=hunter2", "a,hunter2", "a:hunter2", "a/hunter2"}
	tokens := []string{"hunter2", "ya29.hunter2-_/+==", "the.hunter2", "401hunter2"}
	for form, values := range map[string][]string{
		"connect with password=*: connection refused":                      passwords,
		"DETAIL:  Key (tenant, lower(email))=(*) already exists.":          passwords,
		"DETAIL:  Key (id)=(*) is not present in table \"t\".":             passwords,
		"Key (who)=(*) conflicts with existing key (id)=([redacted]).":     passwords,
		`(1062, "Duplicate entry '*' for key 'email'")`:                    passwords,
		"password=* | the next line":                                       passwords,
		"password: *: connection refused":                                  passwords,
		"cannot parse `host=db password='*' port=x`: invalid port":         passwords,
		"host=db password=* port=5432: timeout":                            passwords,
		`{"user":"app","password":"*","error":"locked"}`:                   passwords,
		`{\"password\": \"*\", \"error\": \"locked\"}`:                     passwords,
		"ALTER ROLE app PASSWORD '*': permission denied":                   {"hunter2", "it'' hunter2", `it\' hunter2`},
		`parse "postgres://app:*@db:x/app": invalid port`:                  passwords,
		"open *@tcp(db:3306)/app: bad connection":                          {"app:hunter2"},
		`Get "https://api.example/v1?access_token=*&page=2": i/o timeout`:  tokens,
		`Put "https://b.example/k?X-Amz-Signature=*": connection reset`:    tokens,
		"AccountName=a;AccountKey=*;EndpointSuffix=example is unreachable": tokens,
		"['mysql', '-p*', 'app'] failed":                                   passwords,
		"['tool', '--password', '*', 'app'] failed":                        passwords,
		"curl -u 'app:*' failed":                                           passwords,
		"DETAIL:  Failing row contains (*). | CONTEXT:  SQL statement":     passwords,
		"[SQL: INSERT INTO users VALUES ($1)] | [parameters: * | exit":     {"('hunter2',)]"},
		"mysqldump -h db -p* app: exit status 2":                           tokens,
		"token: * has expired":                                             tokens,
		"secret: * is invalid":                                             tokens,
		"Authorization: *: 401 Unauthorized":                               {"Bearer hunter2", "Basic hunter2", "Token hunter2"},
		"credentials: *":                                                   {`{"id": "a", "value": "hunter2"}`, "&{id hunter2}", "Keys(id=a, value=hunter2)"},
	} {
		want := strings.Replace(form, "*", redact.Placeholder, 1)
		for _, value := range values {
			got := redact.Text(strings.Replace(form, "*", value, 1))
			assert.NotContains(t, got, "hunter2")
			assert.Equal(t, got, redact.Text(got))
			if !strings.Contains(value, "@") { // with one, the whole word can look like USER:PASSWORD@HOST
				assert.Equal(t, want, got, value)
			}
		}
	}
}

// The texts were raised by psycopg 2 and 3, asyncpg, SQLAlchemy, PyMySQL, requests, urllib, subprocess, PyJWT, oauthlib, PyYAML, pydantic,
// gRPC and Node.js, with local PostgreSQL, MariaDB and HTTP servers. One without "keeps" has no secret.
func TestCapturedErrorsLoseSecretsAndKeepCauses(t *testing.T) {
	data, err := os.ReadFile("testdata/captured.json")
	require.NoError(t, err)
	var captured []map[string]string
	require.NoError(t, json.Unmarshal(data, &captured))
	require.NotEmpty(t, captured)
	for _, c := range captured {
		for _, separator := range []string{"\n", " | "} { // Python's workers join the lines
			got := redact.Text(strings.ReplaceAll(c["text"], "\n", separator))
			assert.NotRegexp(t, "Xq7|hunter2|Zk", got)
			assert.Contains(t, got, strings.ReplaceAll(cmp.Or(c["keeps"], c["text"]), "\n", separator))
			assert.Equal(t, got, redact.Text(got))
		}
	}
}
