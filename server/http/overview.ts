/** Returns the text of `GET /` on the client port: a list of the HTTP endpoints. */
export function overview(paths: readonly string[]): string {
  return `This is a member of a Quorate cluster.

GET     /kv/KEY                 a value; PUT and DELETE change it
GET     /kv/PREFIX?list         the keys that begin with PREFIX
GET     /watch/KEY              the changes of a key, as server-sent events
POST    /locks/NAME             a lock for a script
POST    /v3/...                 the JSON gateway of etcd
${paths.map((path) => `GET     ${path}`).join('\n')}

docs/reference/http.md describes them. etcd clients use gRPC on this same port.
`;
}
