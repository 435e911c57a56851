# Loads RubyGems only if the program needs it. Ruby runs with `--disable-gems`, and preloads this file.
#
# Each node is a new process, and RubyGems takes three quarters of its start.

autoload :Gem, 'rubygems'

# RubyGems loads these, so a program may use them without `require`.
autoload :Monitor, 'monitor'
autoload :MonitorMixin, 'monitor'
autoload :RbConfig, 'rbconfig'

# RubyGems replaces both methods when it loads.
module Kernel
  private

  alias require_without_gems require

  def require(path)
    # These load single files of RubyGems, which work only after its main file.
    require_without_gems('rubygems') if path.to_s.match?(%r{bundler|rubygems/}) && Object.autoload?(:Gem)
    require_without_gems(path)
  rescue LoadError => e
    raise unless e.path == path.to_s && Object.autoload?(:Gem)

    require_without_gems('rubygems')
    require(path)
  end

  def gem(...)
    require_without_gems('rubygems')
    gem(...)
  end
end
