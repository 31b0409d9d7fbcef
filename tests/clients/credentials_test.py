"""Tests the search for readable credentials."""

import base64
import tempfile
import unittest
from pathlib import Path

import credentials

KUBECONFIG = b"users:\n- user:\n    token: 0123456789abcdef0123456789\n"


class CredentialsTest(unittest.TestCase):
    def is_exposed(self, content: bytes, name: str = "file", mode: int = 0o644, dir_mode: int = 0o755) -> bool:
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, name)
            file.write_bytes(content)
            file.chmod(mode)
            file.parent.chmod(dir_mode)
            return list(credentials.find_exposed(file.parent)) == [file]

    def test_recognizes_each_kind_of_credential(self) -> None:
        for content in [
            KUBECONFIG,
            b"data:\n  kubeconfig: " + base64.b64encode(KUBECONFIG),
            b"-----BEGIN EC PRIVATE KEY-----",
            b"eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJqYW5lIn0.c2lnbmF0dXJl",
            b"allot login https://platform --invitation 0123456789abcdef",
        ]:
            self.assertTrue(self.is_exposed(content), content)
        self.assertTrue(self.is_exposed(b"\0", name="platform.backup"))
        self.assertFalse(self.is_exposed(b"allot login https://platform --ca-hash sha256:" + b"ab" * 32))

    def test_accepts_a_private_file_or_directory(self) -> None:
        self.assertFalse(self.is_exposed(KUBECONFIG, mode=0o600))
        self.assertFalse(self.is_exposed(KUBECONFIG, dir_mode=0o700))
        self.assertTrue(self.is_exposed(KUBECONFIG, mode=0o640))

    def test_requires_a_umask_for_the_output_of_kubectl(self) -> None:
        command = "kubectl get secret a \\\n  -o yaml > a.yaml"
        self.assertEqual(len(list(credentials.find_redirections(command))), 1)
        self.assertEqual(list(credentials.find_redirections(f"(umask 077; {command})\nkubectl get pods > pods")), [])
