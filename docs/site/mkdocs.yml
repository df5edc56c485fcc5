# `make docs` builds the site. The navigation comes from ../README.md; see hooks.py.
site_name: Weir
# With repo_url, the theme would call GitHub from each reader's browser.
extra: {repository: "https://github.com/weir-project/weir"}
docs_dir: ..
site_dir: ../../tmp/site
hooks: [hooks.py]
theme:
  name: material
  # The site needs no other host.
  font: false
  features: [navigation.tabs, navigation.top, search.highlight]
markdown_extensions:
  - pymdownx.superfences
  - pymdownx.highlight
  - toc: {permalink: true, toc_depth: 3}
