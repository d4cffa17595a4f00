# A guest that calls api.example.com with a key that it never holds: see docs/reference/network.md#credentials. Store the key with
#     kubectl cocoon credential api-key --domain api.example.com --bearer
apiVersion: cocoonset.cocoonstack.io/v1
kind: CocoonSet
metadata: {name: api-key}
spec:
  egress:
    domains:
    - name: api.example.com
      credential: {secretName: api-key}
  agent:
    mode: run
    image: ubuntu:24.04
    # Many programs refuse to start without a key. The host replaces the header that they send.
    env: [{name: API_KEY, value: placeholder}]
