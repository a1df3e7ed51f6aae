// swift-tools-version: 6.0
import PackageDescription

let package = Package(
    name: "bot",
    platforms: [.macOS(.v12)],
    products: [.executable(name: "bot", targets: ["bot"])],
    // Outside the checkout, give the path of the unpacked archive, or use `.package(url:branch:)`.
    dependencies: [.package(name: "throng", path: "../..")],
    targets: [.executableTarget(name: "bot", dependencies: [.product(name: "Throng", package: "throng")])]
)
