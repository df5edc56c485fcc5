# Rules for the public protobuf API. Run through `make lint`, `make compatibility` and `make generate`.
version: v2
modules:
  - path: api/proto
lint:
  use:
    - STANDARD
    - COMMENTS
  except:
    - SERVICE_SUFFIX # services are named for what they serve: weir.v1.Operators
    - COMMENT_ENUM_VALUE # a value and a field explain themselves by name and type where they can; the rest
    - COMMENT_FIELD # carries its unit or contract, which no linter can ask for
    - COMMENT_ONEOF
breaking:
  use:
    - FILE
