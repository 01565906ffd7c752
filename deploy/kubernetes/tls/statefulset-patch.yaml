# A JSON patch, because a strategic merge would replace all arguments and reorder the variables.
# Each `test` fails the build if the entry that the patch replaces has moved.
- op: test
  path: /spec/template/spec/containers/0/args/3
  value: --listen-client-urls=http://0.0.0.0:2379
- op: replace
  path: /spec/template/spec/containers/0/args/3
  value: --listen-client-urls=https://0.0.0.0:2379
- op: test
  path: /spec/template/spec/containers/0/args/4
  value: --listen-peer-urls=http://0.0.0.0:2380
- op: replace
  path: /spec/template/spec/containers/0/args/4
  value: --listen-peer-urls=https://0.0.0.0:2380
- op: test
  path: /spec/template/spec/containers/0/env/2/value
  value: http://localhost.quorate-headless:2379
- op: replace
  path: /spec/template/spec/containers/0/env/2/value
  value: https://localhost.quorate-headless:2379
- op: add
  path: /spec/template/spec/containers/0/args/-
  value: --cert-file=/etc/quorate/client/tls.crt
- op: add
  path: /spec/template/spec/containers/0/args/-
  value: --key-file=/etc/quorate/client/tls.key
- op: add
  path: /spec/template/spec/containers/0/args/-
  value: --trusted-ca-file=/etc/quorate/client/ca.crt
- op: add
  path: /spec/template/spec/containers/0/args/-
  value: --peer-cert-file=/etc/quorate/peer/tls.crt
- op: add
  path: /spec/template/spec/containers/0/args/-
  value: --peer-key-file=/etc/quorate/peer/tls.key
- op: add
  path: /spec/template/spec/containers/0/args/-
  value: --peer-trusted-ca-file=/etc/quorate/peer/ca.crt
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: QUORATE_CACERT, value: /etc/quorate/client/ca.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: QUORATE_CERT, value: /etc/quorate/client/tls.crt }
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: { name: QUORATE_KEY, value: /etc/quorate/client/tls.key }
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: { name: client-certificate, mountPath: /etc/quorate/client, readOnly: true }
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: { name: peer-certificate, mountPath: /etc/quorate/peer, readOnly: true }
- op: add
  path: /spec/template/spec/volumes
  value:
    # 288 is the file mode 0440.
    - { name: client-certificate, secret: { secretName: quorate-clients, defaultMode: 288 } }
    - { name: peer-certificate, secret: { secretName: quorate-members, defaultMode: 288 } }
