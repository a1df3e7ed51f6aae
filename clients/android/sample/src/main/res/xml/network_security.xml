<?xml version="1.0" encoding="utf-8"?>
<network-security-config>
    <!-- The file store of `throng up` serves plain HTTP on loopback. -->
    <domain-config cleartextTrafficPermitted="true">
        <domain>127.0.0.1</domain>
    </domain-config>
</network-security-config>
