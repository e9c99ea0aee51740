---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Write an encrypted recovery kit containing the repository settings and passphrases
    description:
      - The passphrase that encrypts the kit is read from the environment variable HOLDFAST_KIT_PASSPHRASE.
      - The kit is written only if its passphrases open every repository and off-site target. No host is changed.
    options:
      recovery_kit: {description: Path to the recovery kit on the controller., type: str, default: ""}
needs: [[postgresql]]
hosts: {uses: [backup, postgresql]}
