version: v2
modules:
  - path: .
lint:
  use:
    - STANDARD
    - COMMENTS
  except:
    # etcd's packages have no version and share a directory, and ours use the same layout.
    - DIRECTORY_SAME_PACKAGE
    - PACKAGE_DIRECTORY_MATCH
    - PACKAGE_VERSION_SUFFIX
    # Services and messages are named like etcd's, without the standard suffixes.
    - SERVICE_SUFFIX
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
    # A oneof is documented by the comments of its fields and its message.
    - COMMENT_ONEOF
    # An enum with a natural default needs no UNSPECIFIED value.
    - ENUM_ZERO_VALUE_SUFFIX
  ignore_only:
    # etcd and gRPC define these names.
    ENUM_VALUE_PREFIX: [etcd, grpc]
    FIELD_LOWER_SNAKE_CASE: [etcd]
