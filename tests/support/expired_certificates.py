# SPDX-License-Identifier: Apache-2.0
"""Replace the lab's certificates with expired or older ones for the same keys and names."""

from __future__ import annotations

import datetime
import functools
import re
import shutil
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from support import TLS
from support.lab import Lab

DAY = datetime.timedelta(days=1)
CERTIFICATE = re.compile("-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)
UNITS = (
    "etcd.service patroni.service haproxy.service pgbouncer.service pgbackrest-server.service"
    " valkey-server@7001.service valkey-server@7002.service"
)


def build_earlier_copy(
    certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey, age: datetime.timedelta
) -> bytes:
    """Return a PEM copy of a certificate with the same lifetime, as if the CA's key had signed it that much earlier."""
    builder = (
        x509.CertificateBuilder()
        .subject_name(certificate.subject)
        .issuer_name(certificate.issuer)
        .public_key(certificate.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(certificate.not_valid_before_utc - age)
        .not_valid_after(certificate.not_valid_after_utc - age)
    )
    for extension in certificate.extensions:
        builder = builder.add_extension(extension.value, critical=extension.critical)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def expire_certificates(lab: Lab) -> int:
    """Expire every service certificate and restart the services. Returns the number of certificates."""
    directory = Path(shutil.copytree(lab.exported / "tls", lab.directory / "expired/tls"))
    key = serialization.load_pem_private_key((directory / "ca.key").read_bytes(), password=None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    paths = sorted(directory.glob("hosts/*/*.pem"))
    for path in paths:
        _rewrite(path, key)
        lab.all_hosts[path.parent.name].check_output(
            "printf %s %s > %s", "%s", path.read_text(encoding="utf-8"), f"{TLS}/{path.name}"
        )
    lab.play("secrets", secrets_import=directory.parent, confirm_secrets=lab.cluster)
    for shell in lab.all_hosts.values():
        shell.check_output(
            f"systemctl restart --no-block $(systemctl list-units --plain --no-legend {UNITS} | cut -d' ' -f1)"
        )
    return len(paths)


def age_certificates(lab: Lab, age: datetime.timedelta, directory: Path) -> None:
    """Move the dates of every certificate and CA back, on the hosts and in a new copy of the TLS directory. No service is restarted."""
    shutil.copytree(lab.exported / "tls", directory)
    keys = {
        x509.load_pem_x509_certificate(
            path.with_suffix(".crt").read_bytes()
        ).subject: serialization.load_pem_private_key(path.read_bytes(), password=None)
        for path in directory.glob("*ca.key")
    }

    @functools.cache
    def age_block(block: str) -> str:
        certificate = x509.load_pem_x509_certificate(block.encode())
        key = keys[certificate.issuer]
        assert isinstance(key, ec.EllipticCurvePrivateKey)
        return build_earlier_copy(certificate, key, age).decode().strip()

    def age_text(text: str) -> str:
        return CERTIFICATE.sub(lambda found: age_block(found[0]), text)

    for path in directory.rglob("*.crt"):
        path.write_text(age_text(path.read_text()))
    for host in lab.all_hosts.values():
        for name in host.check_output("grep --recursive --files-with-matches 'BEGIN CERTIFICATE' %s", TLS).split():
            host.check_output("printf %%s %s > %s", age_text(host.file(name).content_string), name)


def _rewrite(path: Path, key: ec.EllipticCurvePrivateKey) -> None:
    """Replace the certificate in a file that holds a private key and a certificate."""
    content = path.read_bytes()
    own = serialization.load_pem_private_key(content, password=None)
    private = own.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    certificate = x509.load_pem_x509_certificate(content)
    age = certificate.not_valid_after_utc - datetime.datetime.now(datetime.UTC) + DAY
    path.write_bytes(private + build_earlier_copy(certificate, key, age))
