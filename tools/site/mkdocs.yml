# tools/site/build.py writes the pages to docs_dir, and then runs MkDocs with this file.
site_name: cairnlog
docs_dir: ../../target/site-pages
site_dir: ../../target/site
strict: true
# The site must work from a directory, without a server.
use_directory_urls: false
exclude_docs: "!.*"
not_in_nav: /files/

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Home: index.md
  - install.md
  - tutorial-log.md
  - tutorial.md
  - Concepts: concepts.md
  - The log:
      - log.md
      - recipes.md
  - Jobs:
      - jobs.md
      - steering.md
      - outbox.md
      - tasks.md
      - Django: django.md
      - Celery: celery.md
      - Spring Boot: spring.md
  - Languages:
      - Python: python.md
      - Java: java.md
      - C: c.md
      - C++: cpp.md
      - Rust: rust.md
      - Shell: shell.md
      - Go and Node.js: go-and-node.md
  - Production:
      - operations.md
      - replication.md
      - rocketmq.md
      - performance.md
      - reliability.md
  - Reference:
      - Python:
          - Overview: reference/python.md
          - cairnlog: reference/python/cairnlog.md
          - cairnlog.aio: reference/python/cairnlog.aio.md
          - cairnlog.celery: reference/python/cairnlog.celery.md
          - cairnlog.django: reference/python/cairnlog.django.md
          - cairnlog.django.admin: reference/python/cairnlog.django.admin.md
          - cairnlog.errors: reference/python/cairnlog.errors.md
          - cairnlog.outbox: reference/python/cairnlog.outbox.md
          - cairnlog.prometheus: reference/python/cairnlog.prometheus.md
          - cairnlog.pytest_plugin: reference/python/cairnlog.pytest_plugin.md
          - cairnlog.tasks: reference/python/cairnlog.tasks.md
          - cairnlog.testing: reference/python/cairnlog.testing.md
      - Java: reference/java.md
      - C and C++: reference/c.md
      - Rust: reference/rust.md
      - The tool: reference/cli.md
      - All options: reference/options.md
      - Statuses: reference/statuses.md
      - Metrics: reference/metrics.md
      - reference/guarantees.md
      - reference/groups.md
      - reference/schedules.md
      - reference/filters.md
      - reference/tasks.md
      - reference/outbox.md
      - reference/shared-stores.md
      - reference/retention.md
      - reference/repair.md
      - reference/system-calls.md
      - Calls on a cluster: reference/cluster.md
  - Project:
      - Changelog: changelog.md
      - Security: security.md
      - Internals:
          - Contributing: internals/contributing.md
          - internals/architecture.md
          - internals/design.md
          - internals/formats.md
          - internals/compatibility.md
          - Tests: internals/tests.md
          - Benchmarks: internals/benchmarks.md

theme:
  name: material
  font: false
  icon:
    logo: material/layers-triple
  features: [content.code.copy, navigation.footer, navigation.sections]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey }
    - { media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey }

extra:
  generator: false
  # The theme loads these before its own script.
  polyfills: [assets/search.js]
extra_css: [assets/site.css]

markdown_extensions:
  - pymdownx.highlight:
      pygments_lang_class: true
  - pymdownx.superfences
  - sane_lists
  - tables
  - toc:
      permalink: true
      toc_depth: 3
      # The anchors are those of GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [../../python]
          options:
            allow_inspection: false
            docstring_style: null
            extensions: [docstrings.py]
            filters: ["!^_"]
            line_length: 80
            members_order: source
            merge_init_into_class: true
            separate_signature: true
            show_if_no_docstring: true
            show_root_heading: true
            show_signature_annotations: true
            show_source: false
            heading_level: 1
