---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Generate application connection settings
    description:
      - Creates a directory on the controller for each entry in C(applications), containing language-specific driver settings and a client certificate.
      - Each login is tested from a cluster host before the settings are written. Regenerate the settings whenever passwords or certificates change.
    options:
      endpoints_applications:
        description: Applications to generate settings for. Defaults to all applications.
        type: list
        elements: str
        default: []
      endpoints_dir:
        description: Output directory, with one subdirectory per application. Defaults to C(endpoints) in C(cluster_secrets_dir).
        type: str
        default: ""
      endpoints_path:
        description: >-
          Base directory for paths in the generated files. Set it to the directory where you will install the files on the application hosts, such as
          C(/etc/NAME). C(NAME) is replaced with the application name. Defaults to the application's output directory.
        type: str
        default: ""
needs: [[postgresql, valkey]]
validation: {written_prefixes: [""]}
